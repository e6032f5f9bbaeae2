package sim

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// pingConn reports a failure a moment late. A ping times out at the instant at which another
// is due, and the order of two such timers does not depend on the seed.
type pingConn struct{ broker.PeerConn }

func (n *node) dialForPings(ctx context.Context, id protocol.NodeID) (broker.PeerConn, error) {
	if err := ctx.Err(); err != nil { // a stopped pinger selects at random between this and returning
		return nil, err
	}
	c, err := n.dialPeer(ctx, id)
	return pingConn{c}, late(err)
}

func (c pingConn) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := c.PeerConn.Request(ctx, req)
	return resp, late(err)
}

func late(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		time.Sleep(time.Microsecond)
	}
	return err
}

// maybeEvicted checks a change that removes a silent broker before its session has expired.
// The partition must keep a leader and min.insync.replicas.
func (c *checks) maybeEvicted(r *record.PartitionChange, img *metadata.Image) {
	topic, ok := img.TopicByID(r.TopicID)
	if !ok || !strings.Contains(record.CauseOf(r), ": silent: ") {
		return
	}
	p, ok := topic.Partition(r.PartitionID)
	if !ok { // the same batch creates it
		return
	}
	c.evictions++
	// A replica that is being added counts only while it is in the ISR.
	counted := slices.DeleteFunc(slices.Clone(p.Replicas), func(id protocol.NodeID) bool {
		return slices.Contains(p.AddingReplicas, id) && !slices.Contains(r.ISR, id)
	})
	minISR := min(c.w.nodes[0].topicConfig()(img, topic.Name).MinInSyncReplicas, len(counted))
	if r.Leader == protocol.NoNode || r.ISR != nil && len(r.ISR) < minISR {
		c.w.failf("early fencing leaves %s-%d with ISR %v and min.insync.replicas=%d; it had %s", topic.Name, p.ID, r.ISR, minISR, brief(p))
	}
}
