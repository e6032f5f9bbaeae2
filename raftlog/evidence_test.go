package raftlog

import (
	"context"
	"fmt"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// suspect is the detector of one of five voters, in a simulated quorum.
type suspect struct {
	*detector
	mu        sync.Mutex
	now       leaderView
	refuses   bool
	elections []time.Duration
	// roundTrips are by endpoint.
	roundTrips map[string]time.Duration
}

func (w *suspect) set(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

// detecting runs node own's detector in a synctest bubble. It has reached node 2, the leader of
// term 7.
func detecting(t *testing.T, own protocol.NodeID, do func(w *suspect)) {
	synctest.Test(t, func(t *testing.T) {
		cfg := &Config{NodeID: own, rankPause: rankPause}
		for id := range protocol.NodeID(5) {
			cfg.Voters = append(cfg.Voters, Voter{ID: id + 1, Endpoint: fmt.Sprintf("c%d:9093", id+1)})
		}
		w := &suspect{detector: newDetector(cfg, &voters{configured: cfg.Voters}, zerolog.Nop()), now: leaderView{leader: 2, term: 7, contact: time.Now()}}
		start := time.Now()
		w.detector.view = func() leaderView {
			w.mu.Lock()
			defer w.mu.Unlock()
			return w.now
		}
		w.dial = func(ctx context.Context, addr string) error {
			w.mu.Lock()
			refuses, roundTrip := w.refuses, w.roundTrips[addr]
			w.mu.Unlock()
			if !wait.Sleep(ctx, roundTrip) {
				return ctx.Err()
			}
			if refuses {
				return syscall.ECONNREFUSED
			}
			return nil
		}
		w.elect = func() {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.elections = append(w.elections, time.Since(start))
		}
		ctx, cancel := context.WithCancel(t.Context())
		var group sync.WaitGroup
		group.Go(func() { w.run(ctx) })
		w.follow(2)
		synctest.Wait()
		do(w)
		cancel()
		group.Wait()
	})
}

func (w *suspect) elected(t *testing.T, want ...time.Duration) {
	t.Helper()
	time.Sleep(10 * time.Second)
	w.mu.Lock()
	defer w.mu.Unlock()
	if fmt.Sprint(w.elections) != fmt.Sprint(want) {
		t.Errorf("elections at %v, want %v", w.elections, want)
	}
}

func TestDeadLeader(t *testing.T) {
	for own, after := range map[protocol.NodeID]time.Duration{
		1: refusalPause, 3: refusalPause + rankPause, 5: refusalPause + 3*rankPause,
	} {
		detecting(t, own, func(w *suspect) {
			w.set(func() { w.refuses = true })
			w.lost(2)
			w.lost(2) // its other connection
			w.elected(t, after)
			if gone, other := w.replaced(8), w.replaced(9); gone != 2 || other != protocol.NoNode {
				t.Errorf("replaced %d in the next term and %d in the one after it", gone, other)
			}
		})
	}
}

func TestSecondVoterWaitsUntilTheFirstOnesRequestCanHaveArrived(t *testing.T) {
	const far = 100 * time.Millisecond
	for name, tt := range map[string]struct{ toFirst, toLeader, want time.Duration }{
		"all are far":              {far, far, 1200 * time.Millisecond},
		"the first voter is far":   {far, 0, time.Second},
		"the first's host is down": {time.Hour, 0, refusalPause + maxRoundTrip},
	} {
		t.Run(name, func(t *testing.T) {
			detecting(t, 3, func(w *suspect) {
				w.set(func() {
					w.refuses, w.roundTrips = true, map[string]time.Duration{"c1:9093": tt.toFirst, "c2:9093": tt.toLeader}
				})
				w.lost(2)
				w.elected(t, tt.want)
			})
		})
	}
}

// The election of a voter of lower rank gets one extension. If it fails, the next voter starts one,
// because there is no leader.
func TestNextInRank(t *testing.T) {
	for name, wins := range map[string]bool{"it comes to nothing": false, "it is won": true} {
		t.Run(name, func(t *testing.T) {
			detecting(t, 3, func(w *suspect) {
				w.set(func() { w.refuses = true })
				w.lost(2)
				time.Sleep(refusalPause + rankPause/2)
				w.set(func() { w.now = leaderView{leader: protocol.NoNode, term: 8} })
				time.Sleep(rankPause)
				if wins {
					w.set(func() { w.now = leaderView{leader: 1, term: 8, contact: time.Now()} })
					w.elected(t)
				} else {
					w.elected(t, refusalPause+2*rankPause)
				}
			})
		})
	}
}

// Evidence counts once per term. If that election fails, the timeouts take over.
func TestOneElectionPerTerm(t *testing.T) {
	detecting(t, 1, func(w *suspect) {
		w.set(func() { w.refuses = true })
		w.lost(2)
		w.elected(t, refusalPause)
		w.lost(2)
		w.elected(t, refusalPause)
		w.set(func() { w.now.term = 8 })
		w.lost(2)
		w.elected(t, refusalPause, 20*time.Second+refusalPause)
	})
}

func TestNoEvidence(t *testing.T) {
	for name, change := range map[string]func(w *suspect){
		"accepts: a connection ended":  func(w *suspect) { w.lost(2) },
		"another node than the leader": func(w *suspect) { w.set(func() { w.refuses = true }); w.lost(4) },
		"heard of meanwhile": func(w *suspect) {
			w.set(func() { w.refuses = true })
			w.lost(2)
			time.Sleep(refusalPause / 2)
			w.set(func() { w.now.contact = time.Now() })
		},
		"another leader meanwhile": func(w *suspect) {
			w.set(func() { w.refuses = true })
			w.lost(2)
			time.Sleep(refusalPause + rankPause)
			w.set(func() { w.now.leader, w.now.term = 1, 8 })
		},
		"opened again": func(w *suspect) {
			w.set(func() { w.refuses = true })
			w.lost(2)
			time.Sleep(refusalPause / 2)
			w.set(func() { w.refuses = false })
		},
		"a listener that was never reached": func(w *suspect) {
			w.detector.mu.Lock()
			w.reached = nil
			w.detector.mu.Unlock()
			w.set(func() { w.refuses = true })
			w.lost(2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			detecting(t, 5, func(w *suspect) {
				change(w)
				w.elected(t)
			})
		})
	}
}

// A new leader may be elected before it listens.
func TestReachedLater(t *testing.T) {
	detecting(t, 1, func(w *suspect) {
		w.set(func() { w.now = leaderView{leader: 4, term: 8}; w.refuses = true })
		w.follow(4)
		time.Sleep(3 * refusalPause / 2)
		w.set(func() { w.refuses = false })
		time.Sleep(2 * time.Second)
		w.set(func() { w.refuses = true })
		w.lost(4)
		w.elected(t, 3*refusalPause/2+2*time.Second+refusalPause)
	})
}

// A node without a vote starts no election, whatever the evidence, and counts none.
func TestNoElectionWithoutAVote(t *testing.T) {
	cfg := Config{NodeID: 1, FastFailureDetection: true}
	cfg.setDefaults()
	e := &Engine{cfg: cfg, fail: newFailure(), leadership: newLeadershipState(), voters: &voters{}}
	s := e.newSession(t.Context())
	defer s.trans.Close()
	s.detect.elect()
	if n := e.ElectionsByEvidence(); n != 0 {
		t.Errorf("%d elections are counted", n)
	}
}
