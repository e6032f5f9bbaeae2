package sim

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/turns"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// The budgets of protocol/server are not exported, and an accessor would be permanent. So the driver reads them by
// reflection, while all goroutines rest. A renamed field makes it panic.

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
		if used := v.FieldByName("used"); used.IsValid() {
			use := budgetUse{name: name, size: v.FieldByName("size").Int(), used: integer(used)}
			if holders := v.FieldByName("holders"); holders.IsValid() {
				use.holders, use.waiters = holders.Len(), v.FieldByName("queue").Len()
			}
			all = append(all, use)
		}
		for i := range v.NumField() {
			all = append(all, budgetsIn(v.Type().Field(i).Name, v.Field(i))...)
		}
	}
	return all
}

// integer reads an int64 or an atomic.Int64.
func integer(v reflect.Value) int64 {
	if v.Kind() == reflect.Struct {
		v = v.FieldByName("v")
	}
	return v.Int()
}

func fieldOf[T any](pointer *T, name string) reflect.Value {
	return reflect.ValueOf(pointer).Elem().FieldByName(name)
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
		if open := fieldOf(sn.connections[kind], "open").Len(); s.limits.capacity > 0 && open > s.limits.capacity {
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
	if resuming := integer(fieldOf(sn.shared.Turns, "resuming")); resuming != 0 {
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
		open += fieldOf(connections, "open").Len()
		for _, count := range connections.ByListener() {
			byListener += count
		}
		for _, count := range fieldOf(connections, "byIP").Seq2() {
			byIP += int(count.Int())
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

// handlerMonitor checks what a server promises to its handlers.
type handlerMonitor struct {
	w *world
	// regions counts the file regions that the server has yet to release.
	regions atomic.Int64
	// produced counts the Produce requests.
	produced atomic.Uint64

	mu sync.Mutex
	// waits counts each connection's responses whose Wait has not returned. It has no zeros.
	waits map[*server.Conn]int
	// onListener has any connection of each listener, which leads to its server.
	onListener map[string]*server.Conn
}

func (m *handlerMonitor) watch(apis []server.API) []server.API {
	watched := slices.Clone(apis)
	for i, api := range apis {
		if api.Access == nil {
			continue // server.New refuses it.
		}
		watched[i].Access = func(ctx context.Context, req *server.Request, handle server.Handler) server.Answer {
			m.checkStart(req, api.RunsAhead)
			return m.follow(req.Conn, api.Access(ctx, req, handle))
		}
	}
	return watched
}

func (m *handlerMonitor) checkStart(req *server.Request, runsAhead bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	c, name := req.Conn, kmsg.NameForKey(req.Key)
	m.onListener[c.Listener] = c
	if req.Key == protocol.KeyProduce {
		m.produced.Add(1)
	}
	switch {
	case req.ClientID == forbidden:
		m.w.failf("invariant 13: %s from %s reaches its handler, although its connection must have ended", name, c.RemoteAddr)
	case c.Listener == secureListener && c.Principal == server.Anonymous && req.Key != protocol.KeyAPIVersions:
		m.w.failf("invariant 13: %s from %s reaches its handler before the login", name, c.RemoteAddr)
	case !runsAhead && m.waits[c] > 0:
		m.w.failf("%s from %s is handled out of order, while %d earlier responses wait", name, c.RemoteAddr, m.waits[c])
	case m.waits[c] > m.w.net.servers.limits.maxUnanswered+1: // The writer has taken one from the queue.
		m.w.failf("%s from %s is handled while %d responses wait", name, c.RemoteAddr, m.waits[c])
	}
}

// follow counts the Wait and the regions of a response until the server has finished with them.
func (m *handlerMonitor) follow(c *server.Conn, a server.Answer) server.Answer {
	for i, part := range a.Parts {
		if part.Region != nil {
			m.regions.Add(1)
			a.Parts[i].Region = &watchedRegion{Region: part.Region, monitor: m}
		}
	}
	if complete := a.Wait; complete != nil {
		m.addWait(c, 1)
		a.Wait = func(ctx context.Context) server.Answer {
			defer m.addWait(c, -1)
			return m.follow(c, complete(ctx))
		}
	}
	return a
}

func (m *handlerMonitor) addWait(c *server.Conn, delta int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.waits[c] += delta; m.waits[c] == 0 {
		delete(m.waits, c)
	}
}

func (m *handlerMonitor) leak() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if regions := m.regions.Load(); regions != 0 {
		return fmt.Sprintf("%d file regions are not released", regions)
	}
	for c, waits := range m.waits {
		if integer(fieldOf(c, "graceEnd")) != 0 { // The fetches of other nodes wait on open connections.
			return fmt.Sprintf("%d responses for %s were never completed", waits, c.RemoteAddr)
		}
	}
	for listener, c := range m.onListener {
		for key, slots := range fieldOf(c, "server").Elem().FieldByName("listings").Seq2() {
			if slots.Len() > 0 {
				return fmt.Sprintf("%d listings of %s on %s have not ended", slots.Len(), kmsg.NameForKey(int16(key.Int())), listener)
			}
		}
	}
	return ""
}

type watchedRegion struct {
	server.Region
	monitor    *handlerMonitor
	isReleased atomic.Bool
}

func (r *watchedRegion) ReadAt(p []byte, off int64) (int, error) {
	if r.isReleased.Load() {
		r.monitor.w.failf("the server reads a file region that it has released")
	}
	return r.Region.ReadAt(p, off)
}

func (r *watchedRegion) Release() {
	if r.isReleased.Swap(true) {
		r.monitor.w.failf("the server releases a file region twice")
		return
	}
	r.monitor.regions.Add(-1)
	r.Region.Release()
}
