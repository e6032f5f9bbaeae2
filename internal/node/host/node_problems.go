package host

import "github.com/klamm/klamm/internal/wire/problem"

// CheckMetadataDir is the step for a task that cannot write beside the metadata log.
const CheckMetadataDir = "check the space and the permissions of the metadata log's directory"

// NodeProblems lists the problems that a node of any role can have.
func (n *Node) NodeProblems() []problem.Problem {
	all, id := n.volumeProblems(), int32(n.Config.Node.ID)
	for _, status := range n.Security.Status() {
		if status.ReloadErr != nil {
			all = append(all, problem.New(problem.ConfigIgnored, "node %d keeps the old TLS stores of listener %s, but would load the new files at its next start: %v",
				id, status.Listener, status.ReloadErr).OnNode(id))
		}
	}
	for _, stall := range n.Tasks.Stalls() {
		stalled := problem.New(problem.TaskStalled, "node %d cannot %s: %v; %s", id, stall.Work, stall.Err, stall.Step)
		all = append(all, stalled.OnNode(id).OfTopic(stall.Topic).OfGroup(stall.Group))
	}
	return all
}
