package node

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/klamm/klamm/broker"
	"github.com/klamm/klamm/cmd/internal/metricsport"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// readiness decides the response of /readyz. Kubernetes stops the next node of a rolling
// update once this one is ready, so a restarted node is ready only after it has caught up.
type readiness struct {
	n        *node
	stopping <-chan struct{}
	// rejoined is set once the broker has been in all its ISRs. A replica that lags later
	// must not take a broker that serves clients out of its Service.
	rejoined atomic.Bool
}

// check returns why the node is not ready, or nil.
func (r *readiness) check() error {
	if wait.IsClosed(r.stopping) || r.n.quorumFailed.Load() {
		return errShuttingDown
	}
	if err := r.checkLogs(); err != nil {
		return err
	}
	member := r.n.quorumMember()
	if member == nil {
		return errors.New("the node is loading its metadata log")
	}
	if leader, _ := member.Leader(); leader == protocol.NoNode {
		return cmp.Or(member.Obstacle(), errNoQuorum)
	}
	if err := member.MissingVote(); err != nil {
		return err
	}
	if r.n.Config.Node.IsBroker {
		return r.checkBroker(r.n.broker.Load())
	}
	if !wait.IsClosed(r.n.ready) || !wait.IsClosed(r.n.authorization.loaded) {
		return errors.New("the controller is catching up with the metadata log")
	}
	return nil
}

var (
	errShuttingDown = errors.New("the node is shutting down")
	errNoQuorum     = errors.New("no quorum: this node knows no active controller; check that a majority of the controllers is running and reachable")
)

// checkLogs returns the progress while the broker opens its logs, which goes on without a quorum.
func (r *readiness) checkLogs() error {
	var remaining, scanned int64
	for _, dir := range r.n.Dirs {
		logs, bytes := dir.OpenProgress()
		remaining += logs
		scanned += bytes
	}
	if remaining == 0 {
		return nil
	}
	return fmt.Errorf("%s%d remaining, %d bytes read", metricsport.LoadingLogs, remaining, scanned)
}

func (r *readiness) checkBroker(b *broker.Broker) error {
	state := broker.NotRunning
	if b != nil {
		state = b.State()
	}
	switch {
	case state <= broker.Starting:
		return errors.New("the broker is registering and catching up with the metadata log")
	case state == broker.Recovery:
		return errors.New("the broker is loading its logs and waiting to be unfenced")
	case state != broker.Running:
		return errShuttingDown
	case !wait.IsClosed(r.n.ready):
		return errors.New("the broker is opening its listeners")
	}
	if err := b.Refusal(); err != nil {
		return err
	}
	id, img := r.n.Config.Node.ID, b.Image()
	switch self, ok := img.Broker(id); {
	case !ok || self.Epoch != b.Epoch():
		return errors.New("the broker's registration was removed or replaced; check that no other broker has its node.id, and restart it")
	case self.Fenced:
		return errors.New("the broker is fenced; check that its heartbeats reach the active controller")
	}
	if r.rejoined.Load() {
		return nil
	}
	if count, example := outOfSync(img, id); count > 0 {
		return fmt.Errorf("replicas on this broker have not rejoined their ISR since the start: %d, such as %s", count, example)
	}
	r.rejoined.Store(true)
	return nil
}

// outOfSync counts a broker's replicas that are outside their ISR. It leaves out those
// that have no leader to copy from, and those that a reassignment is adding.
func outOfSync(img *metadata.Image, id protocol.NodeID) (count int, example protocol.TopicPartition) {
	for topic, p := range img.PartitionsOn(id) {
		if p.Leader != protocol.NoNode && !slices.Contains(p.ISR, id) && !slices.Contains(p.AddingReplicas, id) {
			count++
			example = protocol.TopicPartition{Topic: topic.Name, Partition: p.ID}
		}
	}
	return count, example
}
