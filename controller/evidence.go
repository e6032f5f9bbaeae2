package controller

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/probe"
)

// Failure by evidence: a broker whose process died is fenced at once, not when
// its session has timed out. The suspicion begins with the end of a connection
// that carried its heartbeats, or with a new office, which does not know who
// lives; two refusals of its listener prove it; any heartbeat or registration
// meanwhile clears it. A refusal counts only from a listener that this node has
// reached in the same life of the broker: it may advertise an address that is
// good for others only. A broker opens its listener once it knows that it is
// unfenced; until then the end of its connection counts where the life before was
// reached at the same address.
const (
	// refusalPause lies between the two refusals. A false fencing costs more than
	// a false election, so it is longer than raftlog's: a broker that lives sends a
	// heartbeat over another connection when one has ended, at once or, where the last
	// one was just then, 100 ms after that, and it is to come before the second.
	refusalPause = 150 * time.Millisecond
	// reachTime is how long a broker is dialled that has been unfenced, and listens
	// soon, or later on a busy machine. Each pause is a reachPart of the time that
	// has passed, and reachPause at least.
	reachTime  = 12 * time.Second
	reachPause = 10 * time.Millisecond
	reachPart  = 20
	// maxPursuits bounds the suspicions that are looked into at a time. Of a new
	// office there is one per broker, and those whose host vanished take a second.
	maxPursuits = 64
)

// suspicion is that a life of a broker has ended.
type suspicion struct {
	life
	since        time.Time
	disconnected bool // its heartbeats' connection ended
	gone         bool // the controller in the same process has been found gone
}

// detector follows up the evidence, on every controller: a standby reaches the
// listeners while their brokers live.
type detector struct {
	own      protocol.NodeID
	listener string // of brokers for brokers
	images   Images
	dial     probe.Dial
	gone     func(suspicion) // a process is gone
	log      zerolog.Logger

	wake chan struct{} // size 1: there is something in a queue

	mu       sync.Mutex // guards what follows; nothing is locked under it
	unfenced []life     // to be reached
	suspects []suspicion
	reached  map[life]bool              // of registered lives; false while it is tried
	known    map[protocol.NodeID]string // where a broker was reached, this life or the one before
	pursued  map[life]suspicion         // and what has come up meanwhile, zero for nothing
	early    map[life]suspicion         // of lives that are not unfenced yet
}

func newDetector(cfg *Config, images Images, gone func(suspicion), log zerolog.Logger) *detector {
	return &detector{
		own: cfg.Env.NodeID, listener: cfg.InterBroker, images: images, dial: cfg.Probe, gone: gone, log: log,
		wake: make(chan struct{}, 1), reached: make(map[life]bool), known: make(map[protocol.NodeID]string),
		pursued: make(map[life]suspicion), early: make(map[life]suspicion),
	}
}

// publish takes note of who has come, may be reached, or has gone.
func (d *detector) publish(delta *metadata.Delta) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for before, after := range delta.ChangedBrokers() {
		if before != nil && (after == nil || after.Epoch != before.Epoch) {
			ended := life{before.ID, before.Epoch}
			delete(d.reached, ended)
			delete(d.early, ended)
		}
		if after == nil || after.Fenced || after.ID == d.own {
			continue
		}
		of := life{after.ID, after.Epoch}
		if _, known := d.reached[of]; !known {
			d.reached[of] = false
			d.unfenced = append(d.unfenced, of)
			d.ring()
		}
		if s, ok := d.early[of]; ok {
			delete(d.early, of)
			d.suspectLocked(s)
		}
	}
}

// suspect takes note of lives that may have ended, the likeliest first.
func (d *detector) suspect(suspects ...suspicion) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, s := range suspects {
		if s.broker != d.own {
			d.suspectLocked(s)
		}
	}
}

func (d *detector) suspectLocked(s suspicion) {
	if _, ok := d.pursued[s.life]; ok {
		d.pursued[s.life] = s
		return
	}
	d.pursued[s.life] = suspicion{}
	d.suspects = append(d.suspects, s)
	d.ring()
}

func (d *detector) ring() {
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// run follows up until ctx ends, and returns when all that it started has ended.
func (d *detector) run(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	slots := make(chan struct{}, maxPursuits)
	for {
		select {
		case <-d.wake:
		case <-ctx.Done():
			return
		}
		d.mu.Lock()
		unfenced, suspects := d.unfenced, d.suspects
		d.unfenced, d.suspects = nil, nil
		d.mu.Unlock()
		for _, of := range unfenced {
			group.Go(func() { d.reach(ctx, of) })
		}
		for _, s := range suspects {
			select {
			case slots <- struct{}{}:
			case <-ctx.Done():
				return
			}
			group.Go(func() {
				d.pursue(ctx, s)
				<-slots
			})
		}
	}
}

// address is where a life of a broker serves brokers; "" where it is over, or on
// its way out.
func (d *detector) address(of life) string {
	b, ok := d.images.Image().Broker(of.broker)
	if !ok || b.Epoch != of.epoch || b.Fenced || b.InControlledShutdown {
		return ""
	}
	if len(b.Endpoints) == 0 {
		return ""
	}
	// A node that is no broker does not know the name; then any listener will do.
	at := slices.IndexFunc(b.Endpoints, func(e record.Endpoint) bool { return e.Name == d.listener })
	return b.Endpoints[max(at, 0)].Address()
}

// reach dials a broker until it has been reached once, for some time.
func (d *detector) reach(ctx context.Context, of life) {
	var addr string
	for began := time.Now(); ; {
		if addr = d.address(of); addr == "" {
			break
		}
		if probe.Reached(ctx, d.dial, addr) {
			d.mu.Lock()
			defer d.mu.Unlock()
			if _, registered := d.reached[of]; registered {
				d.reached[of] = true
				d.known[of.broker] = addr
			}
			return
		}
		passed := time.Since(began)
		if passed > reachTime {
			break
		}
		if !probe.Pause(ctx, max(reachPause, passed/reachPart)) {
			return
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if addr == "" && d.address(of) != "" { // unfenced again by now
		d.unfenced = append(d.unfenced, of)
		d.ring()
		return
	}
	// It is tried again when the broker is unfenced the next time.
	delete(d.reached, of)
	if addr != "" {
		delete(d.known, of.broker)
		d.log.Warn().Int32("broker", int32(of.broker)).Str("endpoint", addr).
			Msg("cannot reach the broker's listener; a crash will be detected only by the session timeout")
	}
}

// counts tells whether a refusal of an address says something of a life.
func (d *detector) counts(s suspicion, addr string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.reached[s.life] || s.disconnected && d.known[s.broker] == addr
}

// postpone keeps a suspicion of a broker that is about to be unfenced; false where
// it is not.
func (d *detector) postpone(s suspicion) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	b, ok := d.images.Image().Broker(s.broker)
	if !ok || b.Epoch != s.epoch || !b.Fenced {
		return false
	}
	if next := d.pursued[s.life]; !next.since.IsZero() {
		s = next
	}
	d.early[s.life] = s
	delete(d.pursued, s.life)
	return true
}

// pursue reports a life whose listener refuses.
func (d *detector) pursue(ctx context.Context, s suspicion) {
	if d.postpone(s) {
		return
	}
	addr := d.address(s.life)
	counts := addr != "" && d.counts(s, addr)
	pause := refusalPause
	if s.gone {
		pause = 0 // two refusals of another listener of the process lie behind
	}
	gone := counts && probe.Gone(ctx, d.dial, addr, pause)
	d.log.Debug().Int32("broker", int32(s.broker)).Int64("broker_epoch", int64(s.epoch)).Str("endpoint", addr).
		Bool("reached", counts).Bool("gone", gone).Msg("probed a broker's listener")
	d.mu.Lock()
	next := d.pursued[s.life]
	delete(d.pursued, s.life)
	if !next.since.IsZero() {
		d.suspectLocked(next)
	}
	d.mu.Unlock()
	if gone {
		d.gone(s)
	}
}

// suspectAll has a new office look for who died with the office before, on its
// leader's node first; gone is that leader where its process was found gone.
func (d *detector) suspectAll(img *metadata.Image, predecessor, gone protocol.NodeID, since time.Time) {
	var suspects []suspicion
	for b := range img.Brokers() {
		switch s := (suspicion{life: life{b.ID, b.Epoch}, since: since, gone: b.ID == gone}); {
		case b.Fenced:
		case b.ID == predecessor:
			suspects = slices.Insert(suspects, 0, s)
		default:
			suspects = append(suspects, s)
		}
	}
	d.suspect(suspects...)
}
