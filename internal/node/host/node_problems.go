package host

import "github.com/klamm/klamm/internal/wire/problem"

// NodeProblems lists the problems that a node of any role can have.
func (n *Node) NodeProblems() []problem.Problem {
	all, id := n.volumeProblems(), int32(n.Config.Node.ID)
	for _, status := range n.Security.Status() {
		if status.ReloadErr != nil {
			all = append(all, problem.New(problem.ConfigIgnored, "node %d keeps the old TLS stores of listener %s, but would load the new files at its next start: %v",
				id, status.Listener, status.ReloadErr).OnNode(id))
		}
	}
	return all
}
