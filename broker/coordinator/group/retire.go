package group

import "github.com/klamm/klamm/broker/coordinator"

// Retire announces that the coordinator is about to move. From then on, classic groups that
// prepare a rebalance wait, so that their members start it again at the next coordinator.
//
// The reply is the number of members in groups of all types. It is sent once every classic
// generation that has begun has its assignment, because a generation without a written
// assignment is lost with its coordinator, and clients report that to their applications.
type Retire struct{}

func (t *turn) retire(to coordinator.Token) {
	t.retiring = true
	t.retirees = append(t.retirees, to)
}

// maybeRetired replies to Retire if no assignment is pending.
func (t *turn) maybeRetired() {
	if len(t.retirees) == 0 {
		return
	}
	members := 0
	for _, g := range t.groups {
		if g.state == completing {
			return
		}
		members += len(g.members)
	}
	for _, g := range t.modern {
		members += len(g.members)
	}
	for _, to := range t.retirees {
		t.reply(to, members)
	}
	t.retirees = nil
}
