package ageclock

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/internal/wire/nodetime"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

const appliedOffset = 100

// fixedMetadata never gets beyond appliedOffset.
type fixedMetadata struct{ img *metadata.Image }

func (m fixedMetadata) Image() *metadata.Image { return m.img }

func (fixedMetadata) WaitApplied(ctx context.Context, offset int64) error {
	if offset <= appliedOffset {
		return nil
	}
	<-ctx.Done()
	return ctx.Err()
}

// voter is another node, and a connection to it.
type voter struct {
	behind        time.Duration
	newer         int64 // offsets
	frozen, kafka bool
	// restarted breaks the open connection.
	restarted bool
	// asked is called before it responds.
	asked func()
}

func (v *voter) Request(ctx context.Context, _ kmsg.Request) (kmsg.Response, error) {
	if v.asked != nil {
		v.asked()
	}
	switch {
	case v.restarted:
		v.restarted = false
		return nil, errors.New("connection reset")
	case v.frozen:
		<-ctx.Done()
		return nil, ctx.Err()
	}
	resp := kmsg.NewPtrApiVersionsResponse()
	if !v.kafka {
		nodetime.Reading{TimeMs: time.Now().Add(-v.behind).UnixMilli(), MetadataOffset: appliedOffset + v.newer}.Tag(resp)
	}
	return resp, nil
}

func (*voter) Close() error { return nil }

// newClock returns the clock of voter 0.
func newClock(others ...*voter) *Clock {
	return New(Config{
		Now: time.Now, Metadata: fixedMetadata{metadata.Empty()}, Interval: time.Second, FS: vfs.NewMem(), Dir: "/",
		Voters: func() (ids []protocol.NodeID) {
			for id := range len(others) + 1 {
				ids = append(ids, protocol.NodeID(id))
			}
			return ids
		},
		Dial: func(_ context.Context, peer Peer) (Conn, error) { return others[peer.ID-1], nil },
	}, zerolog.Nop())
}

func TestTimeIsConfirmedOnlyByEvidence(t *testing.T) {
	const far = MaxLead + time.Second
	for name, c := range map[string]struct {
		others []*voter
		want   error
	}{
		"a single node":                 {nil, nil},
		"one of three voters is frozen": {[]*voter{{}, {frozen: true}}, nil},
		"two are":                       {[]*voter{{frozen: true}, {frozen: true}}, ErrStaleMetadata},
		"one has newer metadata":        {[]*voter{{}, {newer: 1}}, ErrStaleMetadata},
		"half of the clocks are behind": {[]*voter{{behind: far}, {}}, nil},
		"all are, within the limit":     {[]*voter{{behind: MaxLead}, {behind: MaxLead}}, nil},
		"all are ahead":                 {[]*voter{{behind: -far}, {behind: -far}}, nil},
		"Kafka's voters show no clock":  {[]*voter{{kafka: true}, {kafka: true}}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				clock, began := newClock(c.others...), time.Now()
				if err := clock.check(t.Context()); !errors.Is(err, c.want) || clock.Now().Equal(began) != (c.want == nil) {
					t.Errorf("the check returns %v and the time %v, want %v", err, clock.Now(), c.want)
				}
			})
		})
	}
}

func TestClockThatIsAheadIsReplacedByTheOthersTime(t *testing.T) {
	const far = MaxLead + time.Second
	for name, others := range map[string][]*voter{
		"all clocks are behind":      {{behind: far}, {behind: far}},
		"most are":                   {{behind: 2 * far}, {}, {behind: far}},
		"the only one that shows is": {{kafka: true}, {behind: far}},
		"its response is late":       {{behind: far, asked: func() { time.Sleep(time.Second) }}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				clock, want := newClock(others...), time.Now().Add(-far)
				err := clock.check(t.Context())
				if err != nil || !clock.Now().Equal(want) || clock.Ahead() == nil {
					t.Errorf("the check returns %v, the time %v and the lead %v; want the time %v", err, clock.Now(), clock.Ahead(), want)
				}
			})
		})
	}
}

func TestStepOfTheClockDuringACheckIsNotConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var step time.Duration
		clock := newClock(&voter{asked: func() { step = 24 * time.Hour }})
		clock.cfg.Now = func() time.Time { return time.Now().Add(step) }
		if err := clock.check(t.Context()); err != nil || !clock.Now().Equal(time.Now()) {
			t.Errorf("the check returns %v and the time %v, want %v", err, clock.Now(), time.Now())
		}
	})
}

func TestRestartOfAVoterPausesNothing(t *testing.T) {
	other := &voter{}
	clock := newClock(other)
	for range 2 {
		if err := clock.check(t.Context()); err != nil {
			t.Fatal(err)
		}
		other.restarted = true
	}
}

func TestPauseEndsWithItsCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		other := &voter{newer: 1}
		var corrected atomic.Bool
		other.asked = func() {
			if corrected.Load() {
				other.newer = 0
			}
		}
		clock := newClock(other)
		go clock.Run(t.Context())
		time.Sleep(timeout)
		synctest.Wait()
		if err := clock.Paused(); !errors.Is(err, ErrStaleMetadata) {
			t.Fatalf("the clock is paused by %v", err)
		}
		corrected.Store(true)
		time.Sleep(retryInterval)
		synctest.Wait()
		if err := clock.Paused(); err != nil || !clock.Now().Equal(time.Now()) {
			t.Fatalf("the clock is paused by %v, at %v", err, clock.Now())
		}
	})
}

// newOnlyVoter returns the clock of the only voter. The other broker responds to the given number of checks.
func newOnlyVoter(t *testing.T, responses int) *Clock {
	delta := imagetest.Delta(t, metadata.Empty(), &record.RegisterBroker{BrokerID: 1})
	other := &voter{}
	other.asked = func() {
		responses--
		other.restarted = responses < 0
	}
	clock := newClock(other)
	clock.cfg.Voters = func() []protocol.NodeID { return []protocol.NodeID{0} }
	clock.cfg.Metadata = fixedMetadata{delta.Apply(appliedOffset, 1, 0)}
	return clock
}

// runFor runs a clock until just after the check at the end of a duration.
func runFor(t *testing.T, clock *Clock, d time.Duration) {
	ctx, cancel := context.WithCancel(t.Context())
	go clock.Run(ctx)
	time.Sleep(d)
	synctest.Wait()
	cancel()
	synctest.Wait()
}

func TestOnlyVoterWaitsForAFirstComparison(t *testing.T) {
	if err := newOnlyVoter(t, 0).check(t.Context()); !errors.Is(err, errNoClocks) {
		t.Errorf("the check returns %v, want %v", err, errNoClocks)
	}
}

func TestOnlyVoterCountsOnWhileTheOtherBrokerIsDown(t *testing.T) {
	for name, speed := range map[string]time.Duration{"a right clock": 1, "small steps": 2, "large steps": 100_000} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				clock, began := newOnlyVoter(t, 1), time.Now()
				clock.cfg.Now = func() time.Time { return began.Add(speed * time.Since(began)) }
				runFor(t, clock, 5*MaxLead)
				if clock.Paused() != nil || !clock.Now().Equal(time.Now()) || (clock.Ahead() != nil) != (speed > 1) {
					t.Errorf("at %v, the time is %v with the pause %v and the lead %v", time.Now(), clock.Now(), clock.Paused(), clock.Ahead())
				}
			})
		})
	}
}

func TestOnlyVoterCountsOnAfterARestartWithAWrongClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const downtime = time.Hour
		first := newOnlyVoter(t, 1)
		runFor(t, first, 5*time.Second)
		time.Sleep(downtime)
		second := New(first.cfg, zerolog.Nop())
		second.cfg.Now = func() time.Time { return time.Now().AddDate(1, 0, 0) }
		runFor(t, second, time.Minute)
		if want := time.Now().Add(-downtime); second.Paused() != nil || !second.Now().Equal(want) {
			t.Errorf("the time is %v with the pause %v, want %v", second.Now(), second.Paused(), want)
		}
	})
}

func TestOnlyALastingPauseIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clock := New(Config{}, zerolog.Nop())
		for range 2 {
			for range briefPause / retryInterval {
				clock.notePause(errNoClocks)
				if clock.Paused() == nil || clock.LastingPause() != nil {
					t.Fatalf("a brief pause is %v, and is reported as %v", clock.Paused(), clock.LastingPause())
				}
				time.Sleep(retryInterval)
			}
			if !errors.Is(clock.LastingPause(), errNoClocks) {
				t.Fatalf("a lasting pause is reported as %v", clock.LastingPause())
			}
			clock.notePause(nil)
		}
	})
}

func TestChangedDigitInTheSavedTimeConfirmsNoClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := newOnlyVoter(t, 1)
		runFor(t, first, 5*time.Second)
		data, err := sidefile.ConfirmedTime.Read(first.cfg.FS, first.cfg.Dir)
		if err != nil {
			t.Fatal(err)
		}
		data[1] = '9'
		if err := sidefile.ConfirmedTime.Replace(first.cfg.FS, first.cfg.Dir, data); err != nil {
			t.Fatal(err)
		}
		second := New(first.cfg, zerolog.Nop())
		second.cfg.Now = func() time.Time { return time.Now().AddDate(1, 0, 0) }
		runFor(t, second, time.Minute)
		if second.Now().After(time.Now()) {
			t.Errorf("the confirmed time is %v at %v", second.Now(), time.Now())
		}
	})
}

func TestOnlyALastingPauseIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		clock := New(Config{}, zerolog.New(&log))
		pauseFor := func(d time.Duration) {
			for range d / retryInterval {
				clock.notePause(errNoClocks)
				time.Sleep(retryInterval)
			}
			clock.notePause(nil)
		}
		pauseFor(briefPause)
		if log.Len() > 0 {
			t.Fatalf("a brief pause has logged %s", &log)
		}
		pauseFor(10 * briefPause)
		if strings.Count(log.String(), "pausing") != 1 || strings.Count(log.String(), "resuming") != 1 {
			t.Fatalf("a lasting pause has logged %s", &log)
		}
	})
}
