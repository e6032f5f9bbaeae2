package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/cluster/balance"
)

// layout is where the replicas are, or will be once the reassignments in progress are complete.
type layout struct {
	clusterID  string
	topicIDs   map[string]string // by name
	brokers    []Broker
	partitions []balance.Partition // sorted
	leaders    map[topicIndex]int32
	isr        map[topicIndex][]int32
	moving     map[topicIndex]Reassignment
}

// readLayout combines the controller's reassignments with a broker's metadata, which may lag.
func (c *Client) readLayout(ctx context.Context) (*layout, error) {
	moves, err := listReassignments(ctx, c.kgo)
	if err != nil {
		return nil, err
	}
	l := &layout{moving: make(map[topicIndex]Reassignment), isr: make(map[topicIndex][]int32)}
	for _, m := range moves {
		l.moving[m.key] = m
	}
	if l.brokers, err = c.brokers(ctx); err != nil {
		return nil, err
	}
	meta, err := c.metadata(ctx)
	if err != nil {
		return nil, err
	}
	l.partitions, l.leaders = partitionsOf(meta, l.moving)
	l.clusterID, l.topicIDs = text(meta.ClusterID), make(map[string]string)
	for _, t := range meta.Topics {
		l.topicIDs[text(t.Topic)] = topicID(t)
		for _, p := range t.Partitions {
			l.isr[topicIndex{text(t.Topic), p.Partition}] = p.ISR
		}
	}
	return l, nil
}

// partitionsOf returns the partitions of a broker's metadata, and their leaders. A partition
// that is moving has its target replicas.
func partitionsOf(meta *kmsg.MetadataResponse, moving map[topicIndex]Reassignment) (partitions []balance.Partition, leaders map[topicIndex]int32) {
	count := countPartitions(meta.Topics)
	partitions, leaders = slices.Grow(partitions, count), make(map[topicIndex]int32, count)
	for _, t := range meta.Topics {
		for _, p := range t.Partitions {
			key := topicIndex{text(t.Topic), p.Partition}
			if m, ok := moving[key]; ok {
				p.Replicas = m.To
			}
			leaders[key] = p.Leader
			partitions = append(partitions, balance.Partition{Topic: key.topic, Index: key.partition, Replicas: p.Replicas})
		}
	}
	return partitions, leaders
}

func countPartitions(topics []topicMetadata) (count int) {
	for _, t := range topics {
		count += len(t.Partitions)
	}
	return count
}

// stableLayout reads the layout until it is the same twice. A reassignment that starts or
// ends during one read would look like a partition with more replicas.
func (c *Client) stableLayout(ctx context.Context) (*layout, error) {
	for last := (*layout)(nil); ; {
		l, err := c.readLayout(ctx)
		if err != nil || (last != nil && reflect.DeepEqual(l.partitions, last.partitions)) {
			return l, err
		}
		switch {
		case wait.Sleep(ctx, retryPause):
			last = l
		case last == nil:
			return nil, ctx.Err()
		default:
			return nil, fmt.Errorf("the partitions keep changing: %w", ctx.Err())
		}
	}
}

// agreedLayout reads the layout until all running brokers have the same. One that lags may
// lack a whole topic, which a plan would leave where it is.
func (c *Client) agreedLayout(ctx context.Context) (*layout, error) {
	for disagreement := error(nil); ; {
		l, err := c.stableLayout(ctx)
		if err != nil {
			return nil, errors.Join(disagreement, err)
		}
		if disagreement = c.checkAgreement(ctx, l); disagreement == nil {
			return l, nil
		}
	}
}

func (c *Client) checkAgreement(ctx context.Context, l *layout) error {
	for _, b := range unfenced(l.brokers) { // one at a time, because each response has all partitions
		meta, err := metadataFrom(ctx, c.neededBroker(b.ID))
		if err != nil {
			return fmt.Errorf("read the metadata of broker %d: %w", b.ID, err)
		}
		if partitions, _ := partitionsOf(meta, l.moving); !reflect.DeepEqual(partitions, l.partitions) {
			return errors.New("the brokers do not agree on the partitions and their replicas; one lags behind the controller, or topics keep changing")
		}
	}
	return nil
}

// replicas returns those of a partition, or nil if it does not exist.
func (l *layout) replicas(key topicIndex) []int32 {
	i, ok := slices.BinarySearchFunc(l.partitions, key, func(p balance.Partition, key topicIndex) int {
		return topicIndex{p.Topic, p.Index}.compare(key)
	})
	if !ok {
		return nil
	}
	return l.partitions[i].Replicas
}

func (l *layout) isUp(id int32) bool {
	return slices.ContainsFunc(l.brokers, func(b Broker) bool { return b.ID == id && !b.Fenced })
}

// checkKnown refuses a broker that is neither registered nor named by a partition.
func (l *layout) checkKnown(ids []int32) error {
	hosts := l.hosts()
	for _, id := range ids {
		if !slices.ContainsFunc(hosts, func(b Broker) bool { return b.ID == id }) {
			return errNoBroker(id)
		}
	}
	return nil
}

func errNoBroker(id int32) error {
	return fmt.Errorf("the cluster has no broker %d; klamm broker list shows the brokers", id)
}

// hosts returns the registered brokers, and those that only partitions still name, by ID.
func (l *layout) hosts() []Broker {
	named := make(map[int32]bool)
	for _, p := range l.partitions {
		for _, id := range p.Replicas {
			named[id] = true
		}
	}
	return withUnregistered(l.brokers, named)
}

// withUnregistered adds a fenced broker for each named ID that is not registered, and sorts by ID.
func withUnregistered(registered []Broker, named map[int32]bool) []Broker {
	byID := make(map[int32]Broker)
	for id := range named {
		byID[id] = Broker{ID: id, Fenced: true}
	}
	for _, b := range registered {
		byID[b.ID] = b
	}
	return slices.SortedFunc(maps.Values(byID), func(a, b Broker) int { return cmp.Compare(a.ID, b.ID) })
}
