package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// LeavingVoter is a leaving broker that is also a voter of the controller quorum.
type LeavingVoter struct {
	Node int32 `json:"node"`
	// Remove is set if the plan removes the vote: the node is down, and the quorum is dynamic.
	Remove bool `json:"remove"`
	// Note says what happens to the vote, and what the operator has to do.
	Note string `json:"note"`
}

// leavingVoters decides about the votes of the leaving brokers. A running node keeps its vote,
// so that the quorum tolerates as many failures as before until the node is stopped.
func leavingVoters(q *Quorum, leaving []int32, isUp func(int32) bool) []LeavingVoter {
	ids := slices.DeleteFunc(slices.Clone(leaving), func(id int32) bool { return !q.IsVoter(id) })
	staying := 0 // and running
	for _, v := range q.Voters {
		staying += boolInt(!slices.Contains(ids, v.Node) && !q.lags(v))
	}
	voters := []LeavingVoter{}
	for _, id := range ids {
		v := LeavingVoter{Node: id}
		switch {
		case q.IsStatic():
			v.Note = "is a voter of a static quorum, which cannot lose one; make the quorum dynamic with klamm cluster feature upgrade kraft.version=1, " +
				fmt.Sprintf("and run klamm cluster quorum remove %d", id)
		case !isUp(id):
			v.Remove, v.Note = true, "is a voter and down, so its vote and its registration as a controller are removed too"
		case staying == 0:
			v.Note = fmt.Sprintf("is a voter, and no running voter would remain; before you stop it, add one with klamm cluster quorum add, and run klamm cluster quorum remove %d", id)
		case staying <= len(q.Voters)/2:
			v.Note = fmt.Sprintf("is a voter, and the %d of %d voters that would remain are no majority; run klamm cluster quorum remove %d before you stop it", staying, len(q.Voters), id)
		default:
			v.Note = "is a voter, and keeps its vote while it runs; once it is stopped, this command removes the vote too"
		}
		v.Note = fmt.Sprint("node ", id, " ", v.Note)
		voters = append(voters, v)
	}
	return voters
}

// quorumState is Quorum without the cluster ID and the snapshot, which need further requests.
func quorumState(ctx context.Context, from kmsg.Requestor) (*Quorum, error) {
	resp, err := describeQuorum().RequestWith(ctx, from)
	if err != nil {
		return nil, err
	}
	q, _, err := readQuorum(resp)
	return q, err
}

// retireController removes the vote and the controller's registration of a broker that is down.
func (c *Client) retireController(ctx context.Context, plan *Plan, id int32, out *Outcome) error {
	if i := slices.IndexFunc(plan.Voters, func(v LeavingVoter) bool { return v.Node == id }); i >= 0 {
		if !plan.Voters[i].Remove {
			if plan.dynamicQuorum { // it was stopped after the plan was made
				out.Warnings = append(out.Warnings, fmt.Sprintf("node %d is still a voter; run klamm cluster quorum remove %[1]d", id))
			}
			return nil
		}
		if running, err := c.voterIsRunning(ctx, id); err != nil {
			return err
		} else if running {
			out.Warnings = append(out.Warnings, fmt.Sprintf("node %d keeps its vote, because its controller is running; klamm cluster quorum remove %[1]d removes it", id))
			return nil
		}
		if _, err := c.RemoveVoter(ctx, id, ""); err != nil {
			return err
		}
		out.RemovedVoters = append(out.RemovedVoters, id)
	}
	// A node whose vote was removed earlier is still registered. A plain broker is not, which is no error.
	if plan.dynamicQuorum {
		if err := c.UnregisterController(ctx, id); err != nil && !errors.Is(err, protocol.ErrUnsupportedVersion) {
			out.Warnings = append(out.Warnings, fmt.Sprintf("node %d may still be registered as a controller: %v", id, err))
		}
	}
	return nil
}

// voterSilence is how long a voter must not have fetched to count as stopped. A running one
// fetches about twice a second.
const voterSilence = 3 * time.Second

// voterIsRunning watches whether a voter fetches. Its broker being fenced proves nothing: the
// node may have failed disks, or have given up the broker role.
func (c *Client) voterIsRunning(ctx context.Context, id int32) (bool, error) {
	var first *QuorumReplica
	for began := time.Now(); ; {
		q, err := quorumState(ctx, c.kgo)
		if err != nil {
			return false, err
		}
		v, _ := findReplica(q.Voters, id, "")
		leader, _ := findReplica(q.Voters, q.Leader, "")
		switch {
		case q.Leader == id, first != nil && v.LastFetchMs > first.LastFetchMs:
			return true, nil
		case time.Since(began) > voterSilence, v.LastFetchMs > 0 && leader.CaughtUpMs-v.LastFetchMs > voterSilence.Milliseconds():
			return false, nil
		case first == nil:
			first = &v
		}
		if !wait.Sleep(ctx, retryPause) {
			return false, ctx.Err()
		}
	}
}
