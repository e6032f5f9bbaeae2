package sim

import (
	"fmt"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/klamm/klamm/internal/base/turns"
	"github.com/klamm/klamm/protocol/server"
)

// The budgets of protocol/server are not exported, and an accessor would be permanent. So the driver reads them by
// reflection, under their own locks. A renamed field makes it panic.

// budgetUse is the state of one budget of a server.Memory.
type budgetUse struct {
	name       string
	size, used int64
	// holders and waiters are 0 for a budget for which nobody waits.
	holders, waiters int
}

// budgetsIn returns all budgets that a value points to, so that a new budget is checked without a change here.
func budgetsIn(name string, v reflect.Value) (all []budgetUse) {
	switch v.Kind() {
	case reflect.Array:
		for i := range v.Len() {
			all = append(all, budgetsIn(fmt.Sprint(name, i), v.Index(i))...)
		}
	case reflect.Pointer:
		if v.IsNil() {
			return nil
		}
		v = v.Elem()
		if v.FieldByName("size").IsValid() {
			all = append(all, useOf(name, v))
		}
		for i := range v.NumField() {
			all = append(all, budgetsIn(v.Type().Field(i).Name, v.Field(i))...)
		}
	}
	return all
}

func useOf(name string, budget reflect.Value) budgetUse {
	use := budgetUse{name: name, size: budget.FieldByName("size").Int()}
	if !budget.FieldByName("mu").IsValid() {
		use.used = fieldOf[atomic.Int64](budget, "used").Load()
		return use
	}
	defer lock(budget)()
	use.used, use.holders, use.waiters = budget.FieldByName("used").Int(), budget.FieldByName("holders").Len(), budget.FieldByName("queue").Len()
	return use
}

func structOf[T any](pointer *T) reflect.Value { return reflect.ValueOf(pointer).Elem() }

// fieldOf returns the address of an unexported field.
func fieldOf[T any](owner reflect.Value, name string) *T {
	field := owner.FieldByName(name)
	return reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Interface().(*T)
}

func lock(owner reflect.Value) (unlock func()) {
	mu := fieldOf[sync.Mutex](owner, "mu")
	mu.Lock()
	return mu.Unlock
}

// countConnections returns the number of open connections, and the sum of their counts by address.
func countConnections(connections *server.Connections) (open, byIP int) {
	v := structOf(connections)
	defer lock(v)()
	for _, count := range *fieldOf[map[string]int](v, "byIP") {
		byIP += count
	}
	return v.FieldByName("open").Len(), byIP
}

func (sn *serverNode) budgets() (all []budgetUse) {
	for _, kind := range listenerKinds {
		all = append(all, budgetsIn("", reflect.ValueOf(sn.memory[kind]))...)
	}
	return all
}

// sampleBudgets checks that no limit is exceeded, and counts the waits.
func (sn *serverNode) sampleBudgets() {
	s, id := sn.run, sn.life.n.id
	for _, b := range sn.budgets() {
		if b.used < 0 || b.used > b.size {
			s.w.failf("on node %d the budget %s has %d of %d bytes in use", id, b.name, b.used, b.size)
		}
		if b.waiters > 0 {
			s.count(&s.w.check.memoryWaits)
		}
	}
	for _, kind := range listenerKinds {
		if open, _ := countConnections(sn.connections[kind]); s.limits.capacity > 0 && open > s.limits.capacity {
			s.w.failf("node %d has %d connections, and its capacity is %d", id, open, s.limits.capacity)
		}
	}
	if sn.shared.Turns.Backlog().Requests > 0 {
		s.count(&s.w.check.turnWaits)
	}
}

// leak describes something that the node still holds for clients, or returns "".
func (sn *serverNode) leak() string {
	for _, b := range sn.budgets() {
		if b.used != 0 || b.holders != 0 || b.waiters != 0 {
			return fmt.Sprintf("the budget %s has %d bytes in use, %d holders and %d waiters", b.name, b.used, b.holders, b.waiters)
		}
	}
	if backlog := sn.shared.Turns.Backlog(); backlog != (turns.Backlog{}) {
		return fmt.Sprintf("the turns have the backlog %+v", backlog)
	}
	if resuming := fieldOf[atomic.Int64](structOf(sn.shared.Turns), "resuming").Load(); resuming != 0 {
		return fmt.Sprintf("%d admitted turns have not resumed", resuming)
	}
	if leak := sn.leakedConnections(); leak != "" {
		return leak
	}
	return sn.handlers.leak()
}

// leakedConnections compares the counts of connections with the sockets, which must all be from nodes.
func (sn *serverNode) leakedConnections() string {
	sockets := sn.accepted()
	for _, c := range sockets {
		isFromNode := func(n *node) bool { return sn.run.host(n.id).IP() == ipOf(c.RemoteAddr()) }
		if !slices.ContainsFunc(sn.run.w.nodes, isFromNode) {
			return fmt.Sprintf("the connection from %s to %s is open", c.RemoteAddr(), c.LocalAddr())
		}
	}
	var open, byListener, byIP int
	for _, connections := range sn.connections {
		openHere, byIPHere := countConnections(connections)
		open, byIP = open+openHere, byIP+byIPHere
		for _, count := range connections.ByListener() {
			byListener += count
		}
	}
	if want := len(sockets); open != want || byListener != want || byIP != want {
		return fmt.Sprintf("it has %d sockets, but counts %d connections, %d by listener and %d by address", want, open, byListener, byIP)
	}
	return ""
}

// checkMetrics compares the server's count of Produce requests with the calls of their handler.
func (sn *serverNode) checkMetrics() {
	var counted, timed uint64
	sn.latencies.EachRequestCount(func(request string, _ int16, count uint64) {
		if request == "Produce" {
			counted += count
		}
	})
	for latency := range sn.latencies.All() {
		for _, count := range latency.Counts {
			if latency.Request == "Produce" {
				timed += count
			}
		}
	}
	// A response that is dropped with its connection is not timed.
	if handled := sn.handlers.produced.Load(); counted != handled || timed > handled || timed == 0 && handled > 100 {
		sn.run.w.failf("node %d has handled %d Produce requests, but has counted %d and timed %d", sn.life.n.id, handled, counted, timed)
	}
}

func ipOf(addr net.Addr) netip.Addr { return addr.(*net.TCPAddr).AddrPort().Addr().Unmap() }
func portOf(addr net.Addr) int      { return addr.(*net.TCPAddr).Port }
