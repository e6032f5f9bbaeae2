package mirrorgroups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// Cluster is the way to the running brokers of either cluster.
type Cluster struct {
	Brokers []int32
	// With calls use with a connection to a broker. The connection limits the time of each request.
	// One to the source must take concurrent requests.
	With func(ctx context.Context, broker int32, use func(kmsg.Requestor) error) error
}

// The calls that the coordinators of the mirror's cluster serve.
var (
	DescribeCall = wire.Call[DescribeRequest, Description]{Route: wire.DescribePositions}
	WriteCall    = wire.Call[WriteRequest, WriteResult]{Route: wire.ChangePositions}
)

// TopicIDs has the local IDs of topics by name. The positions of an earlier topic of a name do not count.
type TopicIDs map[string]string

// DescribeRequest asks a broker for the positions that its groups have in some topics.
type DescribeRequest struct {
	Topics TopicIDs `json:"topics"`
}

// Description is the response to a DescribeRequest.
type Description struct {
	// NumShards counts the partitions of __consumer_offsets. Shards are those that the broker has proven to lead.
	NumShards int        `json:"numShards"`
	Shards    []int32    `json:"shards,omitempty"`
	Positions []Position `json:"positions,omitempty"`
	// Unknown are the groups of these shards whose positions are left out.
	Unknown []GroupError `json:"unknown,omitempty"`
}

// GroupError says why a call has failed for one group.
type GroupError struct {
	Group   Text           `json:"group"`
	Code    protocol.Error `json:"code"`
	Message string         `json:"message"`
}

// NewGroupError returns the GroupError for an error of a coordinator.
func NewGroupError(group Text, err error) GroupError {
	return GroupError{group, protocol.CodeOf(err), err.Error()}
}

func (e GroupError) Error() string { return fmt.Sprintf("group %.250q: %s", e.Group, e.Message) }
func (e GroupError) Unwrap() error { return e.Code }

// WriteRequest has changes for the groups of one broker.
type WriteRequest struct {
	Topics  TopicIDs `json:"topics"`
	Changes []Change `json:"changes"`
	// Final is set by the command that ends the copy of the topics. See mirrorstate.Topic.TakesRounds.
	Final bool `json:"final,omitempty"`
}

// WriteResult is the response to a WriteRequest.
type WriteResult struct {
	Failed []GroupError `json:"failed,omitempty"`
}

const (
	// MaxChanges limits a WriteRequest, so that it delays a coordinator's clients only briefly.
	MaxChanges = 1000
	// maxChangeBytes limits the names and the metadata that Write puts into one request.
	maxChangeBytes = 1 << 20
)

// ErrOutdated means that a broker does not serve the calls.
var ErrOutdated = errors.New("it runs an earlier release of klamm; upgrade all brokers")

// Local has the positions of the mirror's cluster.
type Local struct {
	Positions Positions
	// Err says why the positions of some groups are unknown.
	Err error

	final        bool // WriteRequest.Final
	topics       TopicIDs
	numShards    int
	coordinators map[int32]int32 // by shard
	unknown      map[Text]bool
}

// ReadLocal reads the positions that all groups have in some topics of the mirror's cluster.
func ReadLocal(ctx context.Context, c Cluster, topics TopicIDs) *Local {
	l := &Local{Positions: make(Positions), topics: topics, coordinators: make(map[int32]int32), unknown: make(map[Text]bool)}
	var brokerErr error
	for _, broker := range c.Brokers {
		d, err := ask(ctx, c, broker, DescribeCall, DescribeRequest{topics})
		if brokerErr == nil || errors.Is(err, ErrOutdated) {
			brokerErr = err
		}
		l.numShards = max(l.numShards, d.NumShards)
		for _, shard := range d.Shards {
			l.coordinators[shard] = broker
		}
		for _, p := range d.Positions {
			l.Positions[p.Key] = p
		}
		for _, failure := range d.Unknown {
			l.unknown[failure.Group], l.Err = true, cmp.Or[error](l.Err, failure)
		}
	}
	switch missing := l.numShards - len(l.coordinators); {
	case missing > 0:
		l.Err = fmt.Errorf("the groups in %d partition(s) of %s are unavailable here: %w",
			missing, protocol.OffsetsTopic, cmp.Or[error](brokerErr, protocol.ErrCoordinatorNotAvailable))
	case l.numShards == 0:
		l.Err = brokerErr
	}
	return l
}

func ask[In, Out any](ctx context.Context, c Cluster, broker int32, call wire.Call[In, Out], in In) (out Out, err error) {
	err = c.With(ctx, broker, func(conn kmsg.Requestor) error {
		out, err = mirrorstate.Ask(ctx, conn, call, in)
		return err
	})
	if errors.Is(err, wire.ErrNoResponse) {
		err = ErrOutdated
	}
	if err != nil {
		return out, fmt.Errorf("broker %d: %w", broker, err)
	}
	return out, nil
}

// WithCoordinators returns l, unless the source has positions and this cluster has no __consumer_offsets yet. It then has
// the topic created, as a group's first request does, and reads again. If that fails, the writes report it.
func (l *Local) WithCoordinators(ctx context.Context, c Cluster, source *Source) *Local {
	if l.numShards > 0 || len(source.Positions) == 0 {
		return l
	}
	var group string // Any group serves.
	for key := range source.Positions {
		group = string(key.Group)
		break
	}
	_ = c.withAny(ctx, func(conn kmsg.Requestor) error {
		_, err := conn.Request(ctx, &kmsg.FindCoordinatorRequest{CoordinatorKey: group, CoordinatorKeys: []string{group}})
		return err
	})
	const patience, pause = 3 * time.Second, 50 * time.Millisecond
	deadline := time.Now().Add(patience)
	for (l.numShards == 0 || l.Err != nil) && !errors.Is(l.Err, ErrOutdated) && time.Now().Before(deadline) && wait.Sleep(ctx, pause) {
		l = ReadLocal(ctx, c, l.topics)
	}
	return l
}

// Knows reports whether Positions has all that a group has.
func (l *Local) Knows(group Text) bool {
	if l.Err == nil {
		return true
	}
	_, found := l.coordinatorOf(group)
	return found && !l.unknown[group]
}

func (l *Local) coordinatorOf(group Text) (broker int32, found bool) {
	if l.numShards == 0 {
		return 0, false
	}
	broker, found = l.coordinators[clusterstate.CoordinatorPartition(string(group), l.numShards)]
	return broker, found
}

// Write sends changes to the coordinators that ReadLocal has found. A group or a broker that fails does not
// stop the others. Positions stays as it is, because only a new read shows what the coordinators have done.
func (l *Local) Write(ctx context.Context, c Cluster, changes []Change) (failed error) {
	byBroker := make(map[int32][]Change)
	for _, ofGroup := range ByGroup(Sort(changes)) {
		if broker, found := l.coordinatorOf(ofGroup[0].Group); found {
			byBroker[broker] = append(byBroker[broker], ofGroup...)
		} else {
			failed = cmp.Or[error](failed, NewGroupError(ofGroup[0].Group, protocol.ErrCoordinatorNotAvailable))
		}
	}
	for _, broker := range slices.Sorted(maps.Keys(byBroker)) {
		for pending := byBroker[broker]; len(pending) > 0; {
			req := l.nextRequest(pending)
			result, err := ask(ctx, c, broker, WriteCall, req)
			if err != nil {
				failed = cmp.Or(failed, err)
				break
			}
			if len(result.Failed) > 0 {
				failed = cmp.Or[error](failed, result.Failed[0])
			}
			pending = pending[len(req.Changes):]
		}
	}
	return failed
}

// nextRequest takes as many of the first changes as fit into a request.
func (l *Local) nextRequest(changes []Change) WriteRequest {
	req, size := WriteRequest{Topics: make(TopicIDs), Final: l.final}, 0
	for i := 0; i < min(len(changes), MaxChanges) && size < maxChangeBytes; i++ {
		c := changes[i]
		req.Changes, req.Topics[c.Topic] = changes[:i+1], l.topics[c.Topic]
		size += len(c.Group) + len(c.Metadata)
	}
	return req
}
