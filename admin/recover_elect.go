package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/ask"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/protocol"
)

// RecoveryResult is a plan with its outcome. If Elected is false and there is no Error, the
// partition has got a leader in another way.
type RecoveryResult struct {
	Recovery
	Elected bool   `json:"elected"`
	Error   string `json:"error,omitempty"`
}

// Recover elects the leader of a plan.
func (c *Client) Recover(ctx context.Context, plan Recovery) error {
	return c.run(ctx, func(ctx context.Context) error {
		err := recoveryElections{c.kgo, c.cfg.Timeout}.run(ctx, []Recovery{plan})[0]
		if errors.Is(err, protocol.ErrElectionNotNeeded) {
			return fmt.Errorf("%s-%d has got a leader meanwhile, so nothing was changed", plan.Topic, plan.Partition)
		}
		return err
	})
}

// RecoverAll elects the leaders of plans, and returns a result for each. An election that fails does
// not stop the others. The client's timeout applies to each request.
func (c *Client) RecoverAll(ctx context.Context, plans []Recovery) ([]RecoveryResult, error) {
	if err := c.connect(ctx); err != nil {
		return nil, err
	}
	results := make([]RecoveryResult, len(plans))
	for i, err := range (recoveryElections{c.kgo, c.cfg.Timeout}).run(ctx, plans) {
		results[i] = RecoveryResult{Recovery: plans[i], Elected: err == nil}
		if err != nil && !errors.Is(err, protocol.ErrElectionNotNeeded) {
			results[i].Error = err.Error()
		}
	}
	return results, nil
}

// Just after a partition has lost its leader, the chosen replica's log report is still on its way to
// the controller. Its election is repeated this often after the last one that has ended.
const (
	reportAttempts = 15
	reportPause    = 200 * time.Millisecond
)

var errNoReplica = errors.New("no replica is available; start one of its brokers, with a new disk if its own is lost")

// recoveryElections sends the elections of plans to a cluster.
type recoveryElections struct {
	to      kmsg.Requestor
	timeout time.Duration
}

// pendingElection is a plan with the result of its last attempt.
type pendingElection struct {
	Recovery
	err error
}

// run returns the error of each plan.
func (e recoveryElections) run(ctx context.Context, plans []Recovery) []error {
	all := make([]pendingElection, len(plans))
	var pending []*pendingElection
	for i, plan := range plans {
		all[i] = pendingElection{plan, errNoReplica}
		if plan.Leader >= 0 {
			pending = append(pending, &all[i])
		}
	}
	for attempts := 0; ; attempts++ {
		e.electChosen(ctx, pending)
		before := len(pending)
		pending = slices.DeleteFunc(pending, func(p *pendingElection) bool { return !errors.Is(p.err, protocol.ErrEligibleLeadersNotAvailable) })
		if len(pending) < before {
			attempts = 0
		}
		if len(pending) == 0 || attempts == reportAttempts || !wait.Sleep(ctx, reportPause) {
			break
		}
	}
	e.electFirstRunning(ctx, all)
	errs := make([]error, len(all))
	for i, p := range all {
		errs[i] = p.err
	}
	return errs
}

// electChosen groups the elections by leader, because a request names only one.
func (e recoveryElections) electChosen(ctx context.Context, elections []*pendingElection) {
	byLeader := make(map[int32][]*pendingElection)
	for _, p := range elections {
		byLeader[p.Leader] = append(byLeader[p.Leader], p)
	}
	for _, leader := range slices.Sorted(maps.Keys(byLeader)) {
		e.send(ctx, byLeader[leader], func(req *kmsg.ElectLeadersRequest) { logreport.Choose(req, protocol.NodeID(leader)) })
	}
}

// electFirstRunning repeats the elections that a controller of Kafka or of an older release has
// refused. It takes the first replica that runs, so that must be the chosen one.
func (e recoveryElections) electFirstRunning(ctx context.Context, elections []pendingElection) {
	var matching []*pendingElection
	for i := range elections {
		p := &elections[i]
		first := slices.IndexFunc(p.Replicas, func(r ReplicaLog) bool { return r.Available })
		switch {
		case first < 0 || !errors.Is(p.err, protocol.ErrInvalidRequest):
		case p.Replicas[first].Broker == p.Leader:
			matching = append(matching, p)
		default:
			p.err = fmt.Errorf("the active controller is Kafka's or of an older release, and would elect broker %d instead of %d; stop broker %[1]d and repeat the command",
				p.Replicas[first].Broker, p.Leader)
		}
	}
	const unclean = 1
	e.send(ctx, matching, func(req *kmsg.ElectLeadersRequest) { req.ElectionType = unclean })
}

// send makes one attempt at the elections, and stores their results.
func (e recoveryElections) send(ctx context.Context, elections []*pendingElection, setType func(*kmsg.ElectLeadersRequest)) {
	var unreachable error // after which each further request would wait for the timeout
	for some := range slices.Chunk(elections, electionsPerRequest) {
		var resp *kmsg.ElectLeadersResponse
		if unreachable == nil {
			req := electionRequest(some)
			req.TimeoutMillis = timeoutMs(e.timeout)
			setType(req)
			resp, unreachable = req.RequestWith(ctx, ask.Within(e.timeout, e.to))
		}
		if unreachable == nil {
			storeResults(some, resp)
			continue
		}
		for _, p := range some {
			p.err = unreachable
		}
	}
}

func electionRequest(elections []*pendingElection) *kmsg.ElectLeadersRequest {
	req := kmsg.NewPtrElectLeadersRequest()
	for _, p := range elections {
		if len(req.Topics) == 0 || req.Topics[len(req.Topics)-1].Topic != p.Topic {
			req.Topics = append(req.Topics, kmsg.ElectLeadersRequestTopic{Topic: p.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p.Partition)
	}
	return req
}

func storeResults(elections []*pendingElection, resp *kmsg.ElectLeadersResponse) {
	results := make(map[topicIndex]error)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			results[topicIndex{t.Topic, p.Partition}] = refusal(protocol.Error(p.ErrorCode), p.ErrorMessage)
		}
	}
	for _, p := range elections {
		err, listed := results[topicIndex{p.Topic, p.Partition}]
		p.err = cmp.Or(err, refusal(protocol.Error(resp.ErrorCode), nil))
		if p.err == nil && !listed {
			p.err = errors.New("the ElectLeaders response lacks the partition")
		}
	}
}
