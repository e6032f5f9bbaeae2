package controller

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/probe"
)

// Fast failure detection fences a crashed broker without waiting for its session to expire. A
// broker is suspected when a connection that carried its heartbeats closes, or when a new active
// controller does not yet know which brokers are alive. Two refused connections to its listener
// confirm the crash. Any heartbeat or registration in between clears the suspicion.
//
// A refusal counts only if this node has reached the listener in the same incarnation of the
// broker, because the advertised address may work only for others. A broker opens its listener once
// it knows that it is unfenced. Until then, a closed connection counts if the previous incarnation
// was reached at the same address.
const (
	// refusalPause is the time between the two refused connections. It is longer than raftlog's,
	// because a wrong fencing costs more than a needless election. A running broker replaces a
	// closed connection and sends a heartbeat at once, or 100 ms after its previous one. That
	// heartbeat must arrive before the second refusal.
	refusalPause = 150 * time.Millisecond
	// reachTime is how long a newly unfenced broker is dialed. It listens soon after, or later on a
	// busy machine. Each backoff is the elapsed time divided by reachPart, and at least reachPause.
	reachTime  = 12 * time.Second
	reachPause = 10 * time.Millisecond
	reachPart  = 20
	// maxProbes bounds the suspicions that are investigated concurrently. A new active controller
	// has one per broker, and each takes a second if the host has vanished.
	maxProbes = 64
)

// suspicion records that an incarnation of a broker may have crashed.
type suspicion struct {
	incarnation
	since        time.Time
	disconnected bool // its heartbeat connection closed
	gone         bool // the controller in the same process has been found gone
}

// detector checks evidence of broker crashes. It runs on every controller, so that a standby has
// reached the listeners while their brokers are alive.
type detector struct {
	own      protocol.NodeID
	listener string // the inter-broker listener
	images   Images
	dial     probe.Dial
	gone     func(suspicion) // called when a crash is confirmed
	log      zerolog.Logger

	wake chan struct{} // size 1: unfenced or suspects has entries

	mu        sync.Mutex    // guards the fields below; no other lock is taken under it
	unfenced  []incarnation // not yet reached
	suspects  []suspicion
	reached   map[incarnation]bool       // by registered incarnation; false while it is being dialed
	known     map[protocol.NodeID]string // where a broker was reached, in this incarnation or the previous one
	probing   map[incarnation]suspicion  // under investigation; the value is a newer suspicion, or zero
	postponed map[incarnation]suspicion  // suspicions of incarnations that are not yet unfenced
}

func newDetector(cfg *Config, images Images, gone func(suspicion), log zerolog.Logger) *detector {
	return &detector{
		own: cfg.Env.NodeID, listener: cfg.InterBroker, images: images, dial: cfg.Probe, gone: gone, log: log,
		wake: make(chan struct{}, 1), reached: make(map[incarnation]bool), known: make(map[protocol.NodeID]string),
		probing: make(map[incarnation]suspicion), postponed: make(map[incarnation]suspicion),
	}
}

// publish tracks the brokers that were unfenced, or whose registration has ended.
func (d *detector) publish(delta *metadata.Delta) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for before, after := range delta.ChangedBrokers() {
		if before != nil && (after == nil || after.Epoch != before.Epoch) {
			ended := incarnation{before.ID, before.Epoch}
			delete(d.reached, ended)
			delete(d.postponed, ended)
		}
		if after == nil || after.Fenced || after.ID == d.own {
			continue
		}
		of := incarnation{after.ID, after.Epoch}
		if _, known := d.reached[of]; !known {
			d.reached[of] = false
			d.unfenced = append(d.unfenced, of)
			d.signal()
		}
		if s, ok := d.postponed[of]; ok {
			delete(d.postponed, of)
			d.suspectLocked(s)
		}
	}
}

// suspect queues suspicions, the most likely first.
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
	if _, ok := d.probing[s.incarnation]; ok {
		d.probing[s.incarnation] = s
		return
	}
	d.probing[s.incarnation] = suspicion{}
	d.suspects = append(d.suspects, s)
	d.signal()
}

func (d *detector) signal() {
	wait.Signal(d.wake)
}

// run dials brokers until ctx is done, and returns after all goroutines that it started.
func (d *detector) run(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	slots := make(chan struct{}, maxProbes)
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
				d.investigate(ctx, s)
				<-slots
			})
		}
	}
}

// address returns an incarnation's inter-broker address, or "" if it has ended, is fenced or is
// shutting down.
func (d *detector) address(of incarnation) string {
	b, ok := d.images.Image().Broker(of.broker)
	if !ok || b.Epoch != of.epoch || b.Fenced || b.InControlledShutdown {
		return ""
	}
	if len(b.Endpoints) == 0 {
		return ""
	}
	// A node without the broker role does not know the listener's name, and uses the first one.
	at := slices.IndexFunc(b.Endpoints, func(e record.Endpoint) bool { return e.Name == d.listener })
	return b.Endpoints[max(at, 0)].Address()
}

// reach dials a broker until it succeeds, for at most reachTime.
func (d *detector) reach(ctx context.Context, of incarnation) {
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
		if !wait.Sleep(ctx, max(reachPause, passed/reachPart)) {
			return
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if addr == "" && d.address(of) != "" { // unfenced again by now
		d.unfenced = append(d.unfenced, of)
		d.signal()
		return
	}
	// It is dialed again when the broker is next unfenced.
	delete(d.reached, of)
	if addr != "" {
		delete(d.known, of.broker)
		d.log.Warn().Int32("broker", int32(of.broker)).Str("endpoint", addr).
			Msg("cannot reach the broker's listener; a crash will be detected only by the session timeout")
	}
}

// counts reports whether a refusal at addr is evidence about an incarnation.
func (d *detector) counts(s suspicion, addr string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.reached[s.incarnation] || (s.disconnected && d.known[s.broker] == addr)
}

// postpone keeps the suspicion of a fenced broker until it is unfenced. It returns false if the
// broker is not fenced.
func (d *detector) postpone(s suspicion) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	b, ok := d.images.Image().Broker(s.broker)
	if !ok || b.Epoch != s.epoch || !b.Fenced {
		return false
	}
	if next := d.probing[s.incarnation]; !next.since.IsZero() {
		s = next
	}
	d.postponed[s.incarnation] = s
	delete(d.probing, s.incarnation)
	return true
}

// investigate reports a crash if the suspect's listener refuses connections.
func (d *detector) investigate(ctx context.Context, s suspicion) {
	if d.postpone(s) {
		return
	}
	addr := d.address(s.incarnation)
	counts := addr != "" && d.counts(s, addr)
	pause := refusalPause
	if s.gone {
		pause = 0 // another listener of the same process has already refused twice
	}
	gone := counts && probe.Gone(ctx, d.dial, addr, pause)
	d.log.Debug().Int32("broker", int32(s.broker)).Int64("broker_epoch", int64(s.epoch)).Str("endpoint", addr).
		Bool("reached", counts).Bool("gone", gone).Msg("probed a broker's listener")
	d.mu.Lock()
	next := d.probing[s.incarnation]
	delete(d.probing, s.incarnation)
	if !next.since.IsZero() {
		d.suspectLocked(next)
	}
	d.mu.Unlock()
	if gone {
		d.gone(s)
	}
}

// suspectAll makes a new active controller check all unfenced brokers, starting with the one on its
// predecessor's node. gone is that predecessor, if its process was found gone.
func (d *detector) suspectAll(img *metadata.Image, predecessor, gone protocol.NodeID, since time.Time) {
	var suspects []suspicion
	for b := range img.Brokers() {
		s := suspicion{incarnation: incarnation{b.ID, b.Epoch}, since: since, gone: b.ID == gone}
		switch {
		case b.Fenced:
		case b.ID == predecessor:
			suspects = slices.Insert(suspects, 0, s)
		default:
			suspects = append(suspects, s)
		}
	}
	d.suspect(suspects...)
}
