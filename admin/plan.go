package admin

import (
	"context"
	"fmt"
	"slices"

	"github.com/klamm/klamm/admin/internal/balance"
)

// Plan is a set of reassignments. It includes those already in progress, so a new plan
// continues an interrupted one.
type Plan struct {
	Moves   []Move       `json:"moves"`
	Brokers []BrokerLoad `json:"brokers"`
	// Copies and Bytes count the new replicas.
	Copies int   `json:"copies"`
	Bytes  int64 `json:"bytes"`
	// Leaving are the brokers that the plan decommissions.
	Leaving []int32 `json:"leaving"`
}

// Move is the change of one partition's replicas. The first is the preferred leader.
type Move struct {
	Topic      string  `json:"topic"`
	Partition  int32   `json:"partition"`
	From       []int32 `json:"from"`
	To         []int32 `json:"to"`
	Bytes      int64   `json:"bytes"` // of one replica
	InProgress bool    `json:"inProgress"`

	base []int32 // the replicas, or the target of the reassignment, when the plan was made
}

func (m Move) key() topicIndex { return topicIndex{m.Topic, m.Partition} }

// Added returns the brokers that get a new replica.
func (m Move) Added() []int32 { return idsWithout(m.To, m.From) }

// BytesToCopy returns the size of all new replicas.
func (m Move) BytesToCopy() int64 { return int64(len(m.Added())) * m.Bytes }

// BrokerLoad is what a broker holds before and after a plan. Leaders are preferred leaders.
type BrokerLoad struct {
	Broker
	Accepts       bool `json:"accepts"` // new replicas: it is running, and not cordoned
	Replicas      int  `json:"replicas"`
	ReplicasAfter int  `json:"replicasAfter"`
	Leaders       int  `json:"leaders"`
	LeadersAfter  int  `json:"leadersAfter"`
}

// PlanRebalance plans the fewest moves that spread partitions over racks, and even out the
// brokers' numbers of replicas and preferred leaders. It changes nothing.
func (c *Client) PlanRebalance(ctx context.Context) (*Plan, error) {
	return c.plan(ctx, nil, func(l *layout, brokers []balance.Broker) ([]balance.Partition, error) {
		for _, p := range l.partitions {
			if i := slices.IndexFunc(p.Replicas, func(id int32) bool { return !l.isUp(id) }); i >= 0 {
				return nil, fmt.Errorf("broker %d has replicas and is down; %s", p.Replicas[i], l.adviceForDown(p.Replicas[i], true))
			}
		}
		return balance.Rebalance(brokers, l.partitions), nil
	})
}

// PlanDecommission plans to move all replicas off the given brokers, which may be down. It
// changes nothing.
func (c *Client) PlanDecommission(ctx context.Context, ids ...int32) (*Plan, error) {
	return c.plan(ctx, ids, func(l *layout, brokers []balance.Broker) ([]balance.Partition, error) {
		for _, id := range ids {
			if !slices.ContainsFunc(brokers, func(b balance.Broker) bool { return b.ID == id }) {
				return nil, fmt.Errorf("the cluster has no broker %d; klamm broker list shows the brokers", id)
			}
		}
		return balance.Drain(brokers, l.partitions)
	})
}

func (c *Client) plan(ctx context.Context, leaving []int32, decide func(*layout, []balance.Broker) ([]balance.Partition, error)) (*Plan, error) {
	return call(ctx, c, func(ctx context.Context) (*Plan, error) {
		l, err := c.agreedLayout(ctx)
		if err != nil {
			return nil, err
		}
		d, err := c.readDisks(ctx)
		if err == nil {
			err = d.checkSeesAll(ctx, c, l)
		}
		if err != nil {
			return nil, err
		}
		var brokers []balance.Broker
		for _, b := range l.hosts() {
			brokers = append(brokers, balance.Broker{ID: b.ID, Rack: b.Rack, Accepts: d.accepts[b.ID], Leaving: slices.Contains(leaving, b.ID)})
		}
		after, err := decide(l, brokers)
		if err != nil {
			return nil, err
		}
		return newPlan(l, d, after, leaving)
	})
}

func newPlan(l *layout, d disks, after []balance.Partition, leaving []int32) (*Plan, error) {
	plan := &Plan{Moves: []Move{}, Leaving: nonNil(leaving)}
	loads := make(map[int32]*BrokerLoad)
	hosts := l.hosts()
	plan.Brokers = make([]BrokerLoad, len(hosts))
	for i, b := range hosts {
		plan.Brokers[i], loads[b.ID] = BrokerLoad{Broker: b, Accepts: d.accepts[b.ID]}, &plan.Brokers[i]
	}
	for i, p := range l.partitions {
		m := Move{Topic: p.Topic, Partition: p.Index, From: p.Replicas, To: after[i].Replicas, base: p.Replicas}
		if ongoing, ok := l.moving[m.key()]; ok {
			m.From, m.InProgress = ongoing.From, true
		}
		for j, id := range m.From {
			if load := loads[id]; load != nil { // nil for an unregistered broker that is being left
				load.Replicas, load.Leaders = load.Replicas+1, load.Leaders+boolInt(j == 0)
			}
		}
		for j, id := range m.To {
			loads[id].ReplicasAfter++
			loads[id].LeadersAfter += boolInt(j == 0)
		}
		if !m.InProgress && slices.Equal(m.From, m.To) {
			continue
		}
		added := len(m.Added())
		if added > 0 && l.leaders[m.key()] < 0 {
			return nil, fmt.Errorf("%s has no leader to copy from; start one of the brokers %v first", m.key(), m.From)
		}
		if i := slices.IndexFunc(m.To, func(id int32) bool { return l.isUp(id) && !d.accepts[id] }); i >= 0 && !slices.Equal(m.To, m.base) {
			return nil, fmt.Errorf("%s cannot move while it keeps a replica on broker %d, which is cordoned; decommission that broker too, "+
				"or run klamm config unset brokers/%[2]d cordoned.log.dirs", m.key(), m.To[i])
		}
		m.Bytes = d.sizes[m.key()]
		plan.Moves, plan.Copies, plan.Bytes = append(plan.Moves, m), plan.Copies+added, plan.Bytes+m.BytesToCopy()
	}
	return plan, nil
}
