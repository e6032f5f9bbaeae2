package txn

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// probeTimeout bounds the connection that shows which APIs a broker serves. It is also the
// pause before an unreachable broker is tried again.
const probeTimeout = time.Second

// support finds brokers that predate transactions. They take no markers, fail transactional
// batches with a fatal error, and show aborted records to read_committed consumers. Their
// registrations do not tell them apart, so each is asked once, when transactions are first used.
type support struct {
	s    *Service
	wake chan struct{} // size 1: somebody waits for current
	// probed belongs to run.
	probed map[protocol.NodeID]probe

	mu      sync.Mutex
	current *supportCheck // for the current set of brokers
	failure error         // the latest result
}

type probe struct {
	epoch     protocol.BrokerEpoch
	supported bool
}

type supportCheck struct {
	started bool
	done    chan struct{}
}

func newSupport(s *Service) *support {
	return &support{
		s: s, wake: make(chan struct{}, 1), probed: make(map[protocol.NodeID]probe),
		current: &supportCheck{done: make(chan struct{})},
	}
}

// invalidate is called when the set of brokers has changed.
func (u *support) invalidate() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.current.started {
		u.current = &supportCheck{done: make(chan struct{})}
	}
}

// Available returns a retriable error while an unfenced broker lacks transactions. A broker
// that cannot be reached does not count, or one failure would stop all transactions.
func (s *Service) Available(ctx context.Context) error {
	u := s.support
	u.mu.Lock()
	check := u.current
	if !check.started {
		wait.Signal(u.wake)
	}
	u.mu.Unlock()
	select {
	case <-check.done:
	case <-ctx.Done():
		return ctx.Err()
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.failure
}

func (u *support) run(ctx context.Context) {
	var retry <-chan time.Time
	for {
		select {
		case <-u.wake:
		case <-retry:
		case <-ctx.Done():
			return
		}
		u.mu.Lock()
		check, first := u.current, !u.current.started
		check.started = true
		u.mu.Unlock()
		old, complete := u.probeAll(ctx)
		var failure error
		if len(old) > 0 {
			failure = fmt.Errorf("brokers %v do not support transactions: %w", old, protocol.ErrCoordinatorNotAvailable)
			u.s.log.Warn().Err(failure).Msg("transactions are refused until all brokers are upgraded")
		}
		u.mu.Lock()
		u.failure = failure
		u.mu.Unlock()
		if first {
			close(check.done)
		}
		retry = nil
		if !complete {
			retry = time.After(probeTimeout)
		}
	}
}

// probeAll returns the brokers that lack transactions, and whether all have responded.
func (u *support) probeAll(ctx context.Context) (old []protocol.NodeID, complete bool) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	img := u.s.image.Load()
	var mu sync.Mutex
	var probes sync.WaitGroup
	var unknown []protocol.NodeID
	for b := range img.Brokers() {
		if p, ok := u.probed[b.ID]; !b.Fenced && b.ID != u.s.cfg.Node && (!ok || p.epoch != b.Epoch) {
			delete(u.probed, b.ID)
			unknown = append(unknown, b.ID)
		}
	}
	complete = true
	for _, id := range unknown {
		probes.Go(func() {
			link := peer.Link{Broker: id, Dial: u.s.cfg.Dial}
			defer link.Close()
			supported, err := link.Serves(ctx, kmsg.NewPtrWriteTxnMarkersRequest())
			mu.Lock()
			defer mu.Unlock()
			b, _ := img.Broker(id)
			if err == nil {
				u.probed[id] = probe{b.Epoch, supported}
			} else {
				complete = false
			}
		})
	}
	probes.Wait()
	for b := range img.Brokers() {
		if p, ok := u.probed[b.ID]; ok && !b.Fenced && !p.supported {
			old = append(old, b.ID)
		}
	}
	return old, complete
}
