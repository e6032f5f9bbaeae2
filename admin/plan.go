package admin

import (
	"context"
	"fmt"
	"slices"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/cluster/balance"
)

// Plan is a set of reassignments. It includes those that are already in progress in the
// partitions that it covers, so a new plan continues an interrupted one.
type Plan struct {
	Moves   []Move       `json:"moves"`
	Brokers []BrokerLoad `json:"brokers"`
	// Copies and Bytes count the new replicas.
	Copies int   `json:"copies"`
	Bytes  int64 `json:"bytes"`
	// Leaving are the brokers that the plan decommissions.
	Leaving []int32 `json:"leaving"`
	// Voters are those of them that are also voters.
	Voters []LeavingVoter `json:"voters"`
	// Risks are consequences that need attention, but do not prevent the plan.
	Risks []string `json:"risks"`
	// Dirs and Unchanged are set only for a plan from a file. Unchanged counts its partitions that are in place.
	Dirs      []ReplicaDir `json:"logDirs,omitempty"`
	Unchanged int          `json:"unchanged,omitempty"`

	chosenDirs    []ReplicaDir          // for the new replicas of brokers with several log directories
	layout        *layout               // from which the plan was made
	scope         func(topicIndex) bool // nil for all partitions
	dynamicQuorum bool                  // set only for a decommission
}

func (p *Plan) covers(key topicIndex) bool { return p.scope == nil || p.scope(key) }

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
	// Bytes counts each replica with the size of its partition's largest.
	Bytes      int64 `json:"bytes"`
	BytesAfter int64 `json:"bytesAfter"`
	// FreeBytes is the free space of the directories that take new replicas, or -1 if unknown.
	FreeBytes int64 `json:"freeBytes"`
}

// PlanRebalance plans moves that spread partitions over racks, relieve brokers that are short of
// space, and even out the brokers' replicas, bytes and preferred leaders. It changes nothing.
func (c *Client) PlanRebalance(ctx context.Context) (*Plan, error) {
	return c.plan(ctx, func(_ context.Context, s *survey) (*Plan, error) {
		for _, p := range s.partitions {
			if i := slices.IndexFunc(p.Replicas, func(id int32) bool { return !s.isUp(id) }); i >= 0 {
				return nil, fmt.Errorf("broker %d has replicas and is down; %s", p.Replicas[i], s.adviceForDown(p.Replicas[i], true, false, &s.disks))
			}
		}
		return s.newPlan(balance.Rebalance(s.candidates(nil), s.sized()), nil, nil)
	})
}

// PlanDecommission plans to move all replicas off the given brokers, which may be down. It
// changes nothing.
func (c *Client) PlanDecommission(ctx context.Context, ids ...int32) (*Plan, error) {
	return c.plan(ctx, func(ctx context.Context, s *survey) (*Plan, error) {
		plan, err := s.drain(ids)
		if err != nil {
			return nil, err
		}
		c.addLeavingVoters(ctx, s, plan)
		return plan, nil
	})
}

func (c *Client) addLeavingVoters(ctx context.Context, s *survey, plan *Plan) {
	q, err := quorumState(ctx, c.kgo)
	if err != nil {
		plan.Risks = append(plan.Risks, fmt.Sprint("whether these brokers are voters is unknown; check klamm cluster quorum status: ", err))
		return
	}
	plan.Voters, plan.dynamicQuorum = leavingVoters(q, plan.Leaving, s.isUp), !q.IsStatic()
}

// survey is what a plan is made from.
type survey struct {
	*layout
	disks disks
	// namedDirs are the log directories that a plan file has chosen.
	namedDirs []ReplicaDir
}

func (c *Client) plan(ctx context.Context, decide func(context.Context, *survey) (*Plan, error)) (*Plan, error) {
	return call(ctx, c, func(ctx context.Context) (*Plan, error) {
		l, err := c.agreedLayout(ctx)
		if err != nil {
			return nil, err
		}
		d, err := c.readDisks(ctx, l.brokers)
		if err == nil {
			err = d.checkSeesAll(ctx, c, l)
		}
		if err != nil {
			return nil, err
		}
		return decide(ctx, &survey{layout: l, disks: d})
	})
}

// candidates returns the brokers as package balance takes them.
func (s *survey) candidates(leaving []int32) (brokers []balance.Broker) {
	for _, b := range s.hosts() {
		brokers = append(brokers, balance.Broker{
			ID: b.ID, Rack: b.Rack, Accepts: s.disks.accepts(b.ID), Leaving: slices.Contains(leaving, b.ID), Space: s.disks.space(s.layout, b.ID),
		})
	}
	return brokers
}

// sized returns the partitions with what changes too often to be a part of the layout.
func (s *survey) sized() []balance.Partition {
	partitions := slices.Clone(s.partitions)
	for i, p := range partitions {
		key := topicIndex{p.Topic, p.Index}
		partitions[i].Bytes, partitions[i].OutOfSync = s.disks.sizes[key], idsWithout(p.Replicas, s.isr[key])
	}
	return partitions
}

func (s *survey) drain(ids []int32) (*Plan, error) {
	if err := s.checkKnown(ids); err != nil {
		return nil, err
	}
	after, err := balance.Drain(s.candidates(ids), s.sized())
	if err != nil {
		return nil, err
	}
	return s.newPlan(after, ids, nil)
}

// newPlan lists the differences between the layout and after, within the scope.
func (s *survey) newPlan(after []balance.Partition, leaving []int32, scope func(topicIndex) bool) (*Plan, error) {
	plan := &Plan{Moves: []Move{}, Leaving: nonNil(leaving), Voters: []LeavingVoter{}, Risks: []string{}, layout: s.layout, scope: scope}
	loads := make(map[int32]*BrokerLoad)
	hosts := s.hosts()
	plan.Brokers = make([]BrokerLoad, len(hosts))
	for i, b := range hosts {
		free := (&DiskUsage{Dirs: s.disks.open[b.ID]}).ofBroker(b).FreeBytes
		plan.Brokers[i], loads[b.ID] = BrokerLoad{Broker: b, Accepts: s.disks.accepts(b.ID), FreeBytes: free}, &plan.Brokers[i]
	}
	for i, p := range s.partitions {
		m := Move{Topic: p.Topic, Partition: p.Index, From: p.Replicas, To: after[i].Replicas, base: p.Replicas}
		m.Bytes = s.disks.sizes[m.key()]
		if ongoing, ok := s.moving[m.key()]; ok && plan.covers(m.key()) {
			m.From, m.InProgress = ongoing.From, true
		}
		for j, id := range m.From {
			if load := loads[id]; load != nil { // nil for an unregistered broker that is being left
				load.Replicas, load.Leaders, load.Bytes = load.Replicas+1, load.Leaders+boolInt(j == 0), load.Bytes+m.Bytes
			}
		}
		for j, id := range m.To {
			load := loads[id]
			load.ReplicasAfter, load.LeadersAfter, load.BytesAfter = load.ReplicasAfter+1, load.LeadersAfter+boolInt(j == 0), load.BytesAfter+m.Bytes
		}
		if !m.InProgress && slices.Equal(m.From, m.To) {
			continue
		}
		if err := s.checkMove(m); err != nil {
			return nil, err
		}
		plan.Moves, plan.Copies, plan.Bytes = append(plan.Moves, m), plan.Copies+len(m.Added()), plan.Bytes+m.BytesToCopy()
	}
	if plan.Copies > 0 {
		plan.Risks = append(plan.Risks, s.risksOfOtherMoves(plan)...)
	}
	plan.Dirs = s.namedDirs
	if err := s.disks.placeCopies(s.layout, plan); err != nil {
		return nil, err
	}
	return plan, nil
}

// risksOfOtherMoves says how a plan and the reassignments in progress affect each other's rate.
func (l *layout) risksOfOtherMoves(plan *Plan) (risks []string) {
	var others, automatic, taken int
	var rate int64
	for key, m := range l.moving {
		switch {
		case plan.covers(key):
			taken += boolInt(l.takesOver(key))
		case m.Balancer != nil:
			automatic, rate = automatic+1, m.Balancer.BytesPerSecond
		default:
			others++
		}
	}
	if taken > 0 {
		risks = append(risks, fmt.Sprintf("this plan takes over %d move(s) from the balancer", taken))
	}
	if others > 0 {
		risks = append(risks, fmt.Sprintf("%d other reassignment(s) are in progress, and this plan's throttle replaces their rate unless it is 0; klamm partition reassign status shows that rate", others))
	}
	if automatic > 0 {
		risks = append(risks, fmt.Sprintf("the balancer is moving %d partition(s); until they end, they and this plan share the lower of its throttle and %s/s (%s), unless the throttle is 0",
			automatic, grammar.FormatSize(rate), config.BalancerRateKey))
	}
	return risks
}

// checkMove refuses a move that the controller would refuse, or that could not complete.
func (s *survey) checkMove(m Move) error {
	if leaderless := s.leaders[m.key()] < 0; leaderless && len(m.Added()) > 0 {
		return fmt.Errorf("%s has no leader to copy from; start one of the brokers %v first", m.key(), m.From)
	} else if leaderless && len(m.To) < len(m.base) {
		return fmt.Errorf("%s has no leader, so any of its replicas may be the last complete one; start one of the brokers %v first", m.key(), m.From)
	}
	i := slices.IndexFunc(m.To, func(id int32) bool { return s.isUp(id) && !s.disks.accepts(id) })
	switch {
	case i < 0 || slices.Equal(m.To, m.base):
		return nil
	case !slices.Contains(m.base, m.To[i]):
		return fmt.Errorf("broker %d is cordoned, so it cannot take a replica of %s; choose another, or run klamm config unset brokers/%[1]d cordoned.log.dirs", m.To[i], m.key())
	}
	return fmt.Errorf("%s cannot move while it keeps a replica on broker %d, which is cordoned; decommission that broker too, "+
		"or run klamm config unset brokers/%[2]d cordoned.log.dirs", m.key(), m.To[i])
}
