package admin

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/ask"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// Reassignments lists the reassignments in progress, and the replication throttles.
type Reassignments struct {
	Partitions []Reassignment `json:"partitions"`
	Throttles  []Throttle     `json:"throttles"`
	// Problems are the brokers that did not respond, and why.
	Problems []string `json:"problems"`
}

// Reassignment is the move of one partition from its old replicas to its new ones.
type Reassignment struct {
	Topic     string       `json:"topic"`
	Partition int32        `json:"partition"`
	Leader    int32        `json:"leader"`
	From      []int32      `json:"from"`
	To        []int32      `json:"to"`
	Copies    []NewReplica `json:"copies"`
	// Balancer is set if the balancer has started the move.
	Balancer *AutomaticMove `json:"balancer,omitempty"`
	isr      []int32        // as the metadata has it
	key      topicIndex     // of its sizes
}

// needsThrottle reports whether throttle configs may be meant for a reassignment. The balancer sets none.
func (m Reassignment) needsThrottle() bool { return m.Balancer == nil }

// AutomaticMove describes a reassignment of the balancer.
type AutomaticMove struct {
	// Reason is repair, relief, racks or evenness.
	Reason string `json:"reason"`
	// BytesPerSecond limits each broker's automatic moves, together with any throttled reassignments.
	BytesPerSecond int64 `json:"bytesPerSecond"`
}

// NewReplica is a replica that is being added. Bytes is its size and Of the leader's,
// or -1 if unknown. Down is set if its broker is down.
type NewReplica struct {
	Broker int32 `json:"broker"`
	Bytes  int64 `json:"bytes"`
	Of     int64 `json:"of"`
	InSync bool  `json:"inSync"`
	Down   bool  `json:"away"`
}

// Throttle is a broker's replication rate limits in bytes per second, or -1 for none.
type Throttle struct {
	Broker   int32 `json:"broker"`
	Leader   int64 `json:"leader"`
	Follower int64 `json:"follower"`
}

// Reassignments reports the progress of all reassignments.
func (c *Client) Reassignments(ctx context.Context) (*Reassignments, error) {
	var status *Reassignments
	err := c.withBootstrapBroker(ctx, func(ctx context.Context, conn *client.Conn) error {
		moves, err := listReassignments(ctx, conn)
		if err != nil {
			return err
		}
		status = &Reassignments{Partitions: moves, Throttles: []Throttle{}, Problems: []string{}}
		brokers, err := status.findLeaders(ctx, conn)
		if err != nil {
			return err
		}
		status.askBrokers(ctx, c, brokers)
		return nil
	})
	return status, err
}

func listReassignments(ctx context.Context, to kmsg.Requestor) ([]Reassignment, error) {
	req := kmsg.NewPtrListPartitionReassignmentsRequest() // of all topics
	deadline, _ := ctx.Deadline()
	req.TimeoutMillis = timeoutMs(time.Until(deadline))
	wire.Balancer.Set(&req.UnknownTags, nil)
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return nil, err
	}
	return partitionsMoving(resp), refusal(protocol.Error(resp.ErrorCode), resp.ErrorMessage)
}

func partitionsMoving(list *kmsg.ListPartitionReassignmentsResponse) []Reassignment {
	out := []Reassignment{}
	for _, t := range list.Topics {
		for _, p := range t.Partitions {
			m := Reassignment{
				Topic: t.Topic, Partition: p.Partition, Leader: -1, Copies: []NewReplica{}, key: topicIndex{t.Topic, p.Partition},
				From: idsWithout(p.Replicas, p.AddingReplicas), To: idsWithout(p.Replicas, p.RemovingReplicas),
			}
			for _, id := range idsWithout(p.AddingReplicas, p.RemovingReplicas) {
				m.Copies = append(m.Copies, NewReplica{Broker: id, Bytes: -1, Of: -1})
			}
			if listing, err := balancerstate.Decode[balancerstate.Listing](wire.Balancer.Value(&p.UnknownTags)); err == nil {
				m.Balancer = &AutomaticMove{Reason: string(listing.Reason), BytesPerSecond: listing.BytesPerSecond}
			}
			out = append(out, m)
		}
	}
	slices.SortFunc(out, func(a, b Reassignment) int { return a.key.compare(b.key) })
	return out
}

func idsWithout(ids, out []int32) []int32 {
	rest := []int32{}
	for _, id := range ids {
		if !slices.Contains(out, id) {
			rest = append(rest, id)
		}
	}
	return rest
}

// findLeaders fills in the leaders and ISRs, and returns the sorted IDs of the running brokers.
func (s *Reassignments) findLeaders(ctx context.Context, conn *client.Conn) (brokers []int32, _ error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics, req.AllowAutoTopicCreation = []kmsg.MetadataRequestTopic{}, false
	for i, m := range s.Partitions {
		if i == 0 || s.Partitions[i-1].Topic != m.Topic {
			t := kmsg.NewMetadataRequestTopic()
			t.Topic = kmsg.StringPtr(m.Topic)
			req.Topics = append(req.Topics, t)
		}
	}
	response, err := conn.Request(ctx, req)
	if err != nil {
		return nil, err
	}
	resp := response.(*kmsg.MetadataResponse)
	for _, b := range resp.Brokers {
		brokers = append(brokers, b.NodeID)
	}
	slices.Sort(brokers)
	byKey := make(map[topicIndex]*Reassignment)
	for i := range s.Partitions {
		byKey[s.Partitions[i].key] = &s.Partitions[i]
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if m := byKey[topicIndex{text(t.Topic), p.Partition}]; m != nil {
				m.Leader, m.isr = p.Leader, p.ISR
			}
		}
	}
	return brokers, nil
}

// askBrokers asks the brokers for the sizes of their replicas and for their rates.
func (s *Reassignments) askBrokers(ctx context.Context, c *Client, brokers []int32) {
	type result struct {
		sizes    map[topicIndex]int64
		throttle Throttle
	}
	results, errs := ask.Each(brokers, func(id int32) (r result, err error) {
		if r.sizes, err = s.replicaSizes(ctx, c.broker(id), id); err == nil {
			r.throttle, err = throttleOf(ctx, c.broker(id), id)
		}
		return r, err
	})
	sizes := make(map[int32]map[topicIndex]int64)
	for i, r := range results {
		sizes[brokers[i]] = r.sizes
		if errs[i] != nil {
			s.Problems = append(s.Problems, fmt.Sprintf("broker %d does not respond: %v", brokers[i], errs[i]))
		} else if r.throttle.Leader >= 0 || r.throttle.Follower >= 0 {
			s.Throttles = append(s.Throttles, r.throttle)
		}
	}
	for i := range s.Partitions {
		m := &s.Partitions[i]
		for j := range m.Copies {
			c := &m.Copies[j]
			c.Down, c.InSync = !slices.Contains(brokers, c.Broker), slices.Contains(m.isr, c.Broker)
			if size, ok := sizes[m.Leader][m.key]; ok {
				c.Of = size
			}
			if held := sizes[c.Broker]; held != nil {
				c.Bytes = held[m.key] // 0 if the log has not been created yet
			}
		}
	}
}

// replicaSizes returns the sizes of a broker's replicas that take part in a reassignment.
func (s *Reassignments) replicaSizes(ctx context.Context, broker kmsg.Requestor, id int32) (map[topicIndex]int64, error) {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Topics = []kmsg.DescribeLogDirsRequestTopic{} // nil would be all
	for _, m := range s.Partitions {
		if m.Leader != id && !slices.ContainsFunc(m.Copies, func(c NewReplica) bool { return c.Broker == id }) {
			continue
		}
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != m.Topic {
			t := kmsg.NewDescribeLogDirsRequestTopic()
			t.Topic = m.Topic
			req.Topics = append(req.Topics, t)
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, m.Partition)
	}
	sizes := make(map[topicIndex]int64)
	if len(req.Topics) == 0 {
		return sizes, nil
	}
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	for _, dir := range resp.Dirs {
		for _, t := range dir.Topics {
			for _, p := range t.Partitions {
				if !p.IsFuture {
					sizes[topicIndex{t.Topic, p.Partition}] = p.Size
				}
			}
		}
	}
	return sizes, nil
}

func throttleOf(ctx context.Context, broker kmsg.Requestor, id int32) (Throttle, error) {
	out := Throttle{Broker: id, Leader: -1, Follower: -1}
	req := kmsg.NewPtrDescribeConfigsRequest()
	r := kmsg.NewDescribeConfigsRequestResource()
	r.ResourceType, r.ResourceName, r.ConfigNames = kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(id)), []string{leaderRate, followerRate}
	req.Resources = append(req.Resources, r)
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return out, err
	}
	if len(resp.Resources) != 1 {
		return out, errors.New("the DescribeConfigs response does not have exactly one broker")
	}
	if code := protocol.Error(resp.Resources[0].ErrorCode); code != protocol.None {
		return out, refusal(code, resp.Resources[0].ErrorMessage)
	}
	for _, c := range resp.Resources[0].Configs {
		if c.Value == nil {
			continue
		}
		rate, err := strconv.ParseInt(*c.Value, 10, 64)
		if err != nil || rate == math.MaxInt64 {
			continue
		}
		switch c.Name {
		case leaderRate:
			out.Leader = rate
		case followerRate:
			out.Follower = rate
		}
	}
	return out, nil
}
