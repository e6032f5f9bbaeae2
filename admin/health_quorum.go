package admin

import (
	"fmt"
	"slices"

	"github.com/klamm/klamm/internal/wire/problem"
)

// replaceAdvice is the one way back for a node that has a vote, or whose replicas no other broker can take.
var replaceAdvice = "start it; if it is permanently lost, replace it (" + problem.BrokerDown.Help() + ")"

// addNoQuorum explains the lack of an active controller by what the brokers report.
func (h *Health) addNoQuorum(probes map[int32]probe) {
	var voters, slow []int32
	for _, b := range h.Brokers {
		p := probes[b.ID]
		if voters == nil && p.report != nil {
			voters = p.report.Voters
		}
		if p.hasSlowDisk() {
			slow = append(slow, b.ID)
		}
	}
	running := slices.DeleteFunc(slices.Sorted(slices.Values(voters)), func(id int32) bool { return probes[id].report == nil })
	// A dedicated controller cannot be asked, and a broker whose disk hangs may not respond in time.
	isDown := func(id int32) bool { return probes[id].err != nil && !probes[id].isStalled() }
	message, help := errNoController.Error(), problem.NoQuorum.Help()
	switch hasMajority := len(running) > len(voters)/2; {
	case hasMajority && len(slow) > 0:
		message = fmt.Sprintf("no controller has responded, although voters %v are running; the disks of brokers %v are slow, so check the disks of all voters", running, slow)
		help = problem.BrokerSlow.Help()
	case hasMajority:
		message = fmt.Sprintf("no controller has responded, although voters %v are running; check their disks and CPU time, and that they reach each other", running)
		if slices.ContainsFunc(voters, isDown) {
			message += ", and start the other voters"
		}
	case len(slow) > 0 && !slices.ContainsFunc(voters, isDown):
		message = fmt.Sprintf("no controller has responded, and the disks of brokers %v are slow; check the voters' disks first, and then that the voters are running", slow)
	}
	h.addWithHelp(problem.New(problem.NoQuorum, "quorum: %s", message), help)
	h.add(problem.New(problem.MetadataStale, "the metadata is stale: without an active controller, failed brokers stay listed as leaders and in sync"))
}

func (q *Quorum) lags(voter QuorumReplica) bool {
	return voter.Node != q.Leader && (voter.LagMs < 0 || voter.LagMs > maxVoterLag.Milliseconds())
}

// follows reports whether a node is an observer that keeps up.
func (q *Quorum) follows(node int32) bool {
	return slices.ContainsFunc(q.Observers, func(o QuorumReplica) bool { return o.Node == node && !q.lags(o) })
}

// checkVoters runs after the checks of the brokers, because a node that is down fails in both roles.
func (h *Health) checkVoters() {
	if h.Quorum == nil {
		return
	}
	for _, v := range h.Quorum.Voters {
		if h.Quorum.lags(v) {
			h.addLaggingVoter(v.Node)
		}
	}
	for _, o := range h.Quorum.Observers {
		isBroker := slices.ContainsFunc(h.Brokers, func(b Broker) bool { return b.ID == o.Node })
		// A combined node reports that itself.
		if !isBroker && !h.Quorum.IsStatic() && !h.Quorum.IsVoter(o.Node) && !h.Quorum.lags(o) {
			h.add(problem.WithoutVote(o.Node, len(h.Quorum.Voters)))
		}
	}
	// The vote for such a controller is the remedy for both.
	if len(h.Quorum.Voters)%2 == 0 && !h.hasControllerWithoutVote() {
		h.add(problem.EvenQuorum(len(h.Quorum.Voters)))
	}
}

func (h *Health) hasControllerWithoutVote() bool {
	return slices.ContainsFunc(h.Details, func(p Problem) bool { return p.Kind == problem.ControllerWithoutVote })
}

// hasSilentVoter reports whether a dedicated controller could not be asked about its disk.
func (h *Health) hasSilentVoter() bool {
	return h.Quorum != nil && slices.ContainsFunc(h.Details, func(p Problem) bool {
		return p.Kind == problem.NotChecked && p.Node != nil && h.Quorum.IsVoter(*p.Node)
	})
}

// addLaggingVoter gives a voter whose broker is down the message of that, so that the node has one entry.
func (h *Health) addLaggingVoter(id int32) {
	i := slices.IndexFunc(h.Details, func(p Problem) bool {
		return (p.Kind == problem.BrokerDown || p.Kind == problem.BrokerUnreachable) && *p.Node == id
	})
	message, help := "", problem.VoterLagging.Help()
	switch {
	case i >= 0:
		message, help = h.Details[i].Message, h.Details[i].Help
	case h.Quorum.follows(id):
		message = fmt.Sprintf("voter %d is running with a new disk, which has no vote; run klamm cluster quorum replace %[1]d", id)
	case slices.ContainsFunc(h.Brokers, func(b Broker) bool { return b.ID == id }):
		message = fmt.Sprintf("voter %d is lagging, although its broker responds; check its disk, and its connection to the other voters", id)
	default:
		message = fmt.Sprintf("voter %d is down or lagging; %s", id, replaceAdvice)
	}
	h.addWithHelp(problem.New(problem.VoterLagging, "%s", message).OnNode(id), help)
}
