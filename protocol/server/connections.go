package server

import (
	"cmp"
	"context"
	"math"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
)

// ConnectionLimits bound the connections of a node. Unlimited is what Kafka has
// for no bound.
type ConnectionLimits struct {
	// Max is the most that are open at a time (max.connections). One more is
	// closed at once; Kafka leaves it unaccepted instead, where its client hangs.
	Max int
	// PerIP is the most of one address (max.connections.per.ip), and
	// PerIPOverrides that of certain ones (max.connections.per.ip.overrides),
	// by net.IP.String.
	PerIP          int
	PerIPOverrides map[string]int
	// Rate is how many a second are accepted (max.connection.creation.rate),
	// with what has not been used of the last second; then others wait.
	Rate int
	// Listeners have bounds of their own, by name (listener.name.NAME.max.connections).
	Listeners map[string]ListenerLimits
	// Protected names the listener that neither Max nor Rate hold up: that of
	// the brokers among each other. When it exceeds Max, the connection of
	// another listener that was not used for longest is closed.
	Protected string
}

// ListenerLimits are Max and Rate of one listener.
type ListenerLimits struct{ Max, Rate int }

// Unlimited is no bound.
const Unlimited = math.MaxInt32

// NoConnectionLimits returns limits that bound nothing.
func NoConnectionLimits() ConnectionLimits {
	return ConnectionLimits{Max: Unlimited, PerIP: Unlimited, Rate: Unlimited}
}

func (l *ConnectionLimits) listener(name string) ListenerLimits {
	if own, ok := l.Listeners[name]; ok {
		return own
	}
	return ListenerLimits{Max: Unlimited, Rate: Unlimited}
}

func (l *ConnectionLimits) perIP(ip string) int {
	if own, ok := l.PerIPOverrides[ip]; ok {
		return own
	}
	return l.PerIP
}

// Connections are the open connections of the servers that share it, and their
// limits.
type Connections struct {
	// mu guards what follows.
	mu         sync.Mutex
	limits     ConnectionLimits
	capacity   int              // 0: no limit
	open       map[*Conn]string // to its address
	waiting    int              // the sockets that the lobbies have reserved
	byIP       map[string]int
	byListener map[string]int
	pace       pace
	paces      map[string]*pace // by listener
	quota      AddressQuota
	// fullAt is when a new connection last met a limit that all addresses share.
	fullAt time.Time
}

// AddressQuota charges a new connection to its address (KIP-612). It returns how long
// the first request must wait, or false if the connection must be closed.
type AddressQuota func(netip.Addr) (wait time.Duration, ok bool)

// SetAddressQuota limits the rate of new connections by address, on all listeners but
// the protected one.
func (cs *Connections) SetAddressQuota(quota AddressQuota) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.quota = quota
}

// withinQuota charges a new connection to its address, and mutes it until its turn.
func (cs *Connections) withinQuota(c *Conn) bool {
	cs.mu.Lock()
	quota, protected := cs.quota, cs.protectedLocked(c.Listener)
	cs.mu.Unlock()
	if quota == nil || protected {
		return true
	}
	wait, ok := quota(c.Address())
	c.Mute(wait)
	return ok
}

// NewConnections returns the connections of servers that have not started.
func NewConnections(limits ConnectionLimits) *Connections {
	return &Connections{
		limits: limits, open: make(map[*Conn]string),
		byIP: make(map[string]int), byListener: make(map[string]int), paces: make(map[string]*pace),
	}
}

// SetLimits changes the limits. Where more than Max are open, those that were not
// used for longest are closed; the other limits concern new ones.
func (cs *Connections) SetLimits(limits ConnectionLimits) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.limits = limits
	cs.shedLocked()
}

// SetCapacity sets how many connections the process has descriptors and memory for.
// At capacity a new connection replaces an expendable one, or is closed if there is none.
func (cs *Connections) SetCapacity(capacity int) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.capacity = capacity
}

// reserveWaiting changes a lobby's reservation of sockets, and returns the new reservation. All lobbies together
// get at most half of the connections for which the process still has descriptors and memory.
func (cs *Connections) reserveWaiting(reserved, wanted int) int {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	others := cs.waiting - reserved
	room := (cmp.Or(cs.capacity, Unlimited)-len(cs.open))/2 - others
	reserved = max(min(wanted, room), 0)
	cs.waiting = others + reserved
	return reserved
}

// protectedLocked tells whether a listener is the protected one, and not alone.
func (cs *Connections) protectedLocked(listener string) bool {
	return listener == cs.limits.Protected && len(cs.paces) > 1
}

// shedLocked closes the least recently used connections until Max are left. Connections to the protected listener stay.
func (cs *Connections) shedLocked() {
	excess := len(cs.open) - cs.limits.Max
	if excess <= 0 {
		return
	}
	type candidate struct {
		conn       *Conn
		lastActive int64 // a copy, because it changes during the sort
	}
	var candidates []candidate
	for c := range cs.open {
		if !cs.protectedLocked(c.Listener) {
			candidates = append(candidates, candidate{c, c.lastActive.Load()})
		}
	}
	slices.SortFunc(candidates, func(a, b candidate) int { return cmp.Compare(a.lastActive, b.lastActive) })
	for _, oldest := range candidates[:min(excess, len(candidates))] {
		cs.forgetLocked(oldest.conn)
		oldest.conn.abort()
	}
}

// serve makes a listener known.
func (cs *Connections) serve(listener string) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.paces[listener] == nil {
		cs.paces[listener] = new(pace)
	}
}

// awaitRate waits until one more connection does not exceed the rates. It fails instead of waiting for a
// client that has left, because abandoned connections would otherwise use up the rate.
func (cs *Connections) awaitRate(ctx context.Context, listener string, hasLeft func() bool) error {
	for {
		d := cs.turn(listener, time.Now())
		if d <= 0 {
			return nil
		}
		if hasLeft() {
			return errAbandoned
		}
		// Not longer at a time: the limits may change.
		if !wait.Sleep(ctx, min(d, time.Second)) {
			return ctx.Err()
		}
	}
}

// turn takes a connection's turn, or returns how long to wait for it.
func (cs *Connections) turn(listener string, now time.Time) time.Duration {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	own, rate := cs.paces[listener], cs.limits.listener(listener).Rate
	d, isProtected := own.wait(now), cs.protectedLocked(listener)
	if !isProtected {
		d = max(d, cs.pace.wait(now))
	}
	if d > 0 {
		return d
	}
	own.take(rate)
	if !isProtected { // Its connections do not wait for the node's rate, so their debt would have no bound.
		cs.pace.take(cs.limits.Rate)
	}
	return d
}

// admit counts a new connection, unless that is one too many.
func (cs *Connections) admit(c *Conn) bool {
	ip := addressOf(c.RemoteAddr)
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.byIP[ip] >= cs.limits.perIP(ip) {
		return false
	}
	isAtMax := len(cs.open) >= cs.limits.Max && !cs.protectedLocked(c.Listener)
	if isAtMax || cs.byListener[c.Listener] >= cs.limits.listener(c.Listener).Max {
		cs.fullAt = time.Now()
		return false
	}
	if cs.capacity > 0 && len(cs.open) >= cs.capacity {
		cs.fullAt = time.Now()
		victim := cs.expendableLocked(ip, cs.fullAt)
		if victim == nil {
			return false
		}
		victim.log.Warn().Int("limit", cs.capacity).
			Msg("closing a connection to admit a new one; raise the limit of open files or of memory")
		cs.forgetLocked(victim)
		victim.abort()
	}
	cs.open[c] = ip
	cs.byIP[ip]++
	cs.byListener[c.Listener]++
	cs.shedLocked()
	return true
}

const (
	// expendableAfter is the idle time after which a connection may be replaced. It
	// is above the default heartbeat intervals of consumers and brokers.
	expendableAfter = 5 * time.Second
	// expendableSample limits the connections that one search looks at.
	expendableSample = 1024
)

// expendableLocked picks the connection to replace by a new one from ip, or nil. It
// prefers one that never sent a request, then an idle one, then one of another address
// that holds over half of the capacity. Within a class it takes the least recently used.
func (cs *Connections) expendableLocked(ip string, now time.Time) *Conn {
	var victim *Conn
	victimClass, seen := 0, 0
	for c, address := range cs.open {
		if seen++; seen > expendableSample {
			break
		}
		var class int
		switch {
		case !c.used.Load():
			class = 3
		case c.unanswered.Load() == 0 && now.Sub(wait.FromStamp(c.lastActive.Load())) > expendableAfter:
			class = 2
		case address != ip && cs.byIP[address] > cs.capacity/2:
			class = 1
		default:
			continue
		}
		if class > victimClass || (class == victimClass && c.lastActive.Load() < victim.lastActive.Load()) {
			victim, victimClass = c, class
		}
	}
	return victim
}

func (cs *Connections) leave(c *Conn) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.forgetLocked(c)
}

func (cs *Connections) forgetLocked(c *Conn) {
	ip, ok := cs.open[c]
	if !ok {
		return // it was evicted
	}
	delete(cs.open, c)
	cs.byListener[c.Listener]--
	if cs.byIP[ip]--; cs.byIP[ip] == 0 {
		delete(cs.byIP, ip)
	}
}

// ByListener returns the number of open connections of each listener that has been served.
func (cs *Connections) ByListener() map[string]int {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	open := make(map[string]int, len(cs.paces))
	for listener := range cs.paces {
		open[listener] = cs.byListener[listener]
	}
	return open
}

// Crowding describes the open connections of servers that are at a limit.
type Crowding struct {
	Open int
	// Address has the most connections, and OfAddress is their number.
	Address   string
	OfAddress int
}

// Crowding reports whether a new connection has recently met a limit that all addresses share.
func (cs *Connections) Crowding(within time.Duration) (_ Crowding, isCrowded bool) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if time.Since(cs.fullAt) >= within {
		return Crowding{}, false
	}
	c := Crowding{Open: len(cs.open)}
	for ip, open := range cs.byIP {
		if open > c.OfAddress {
			c.Address, c.OfAddress = ip, open
		}
	}
	return c, true
}

func (cs *Connections) of(listener string) int {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return cs.byListener[listener]
}

func addressOf(addr net.Addr) string {
	if tcp, ok := addr.(*net.TCPAddr); ok {
		return tcp.IP.String()
	}
	return ""
}

// pace spreads events over time: one each interval on average, a second's worth
// at once.
type pace struct{ next time.Time }

func (p *pace) wait(now time.Time) time.Duration {
	if least := now.Add(-time.Second); p.next.Before(least) {
		p.next = least
	}
	return p.next.Sub(now)
}

func (p *pace) take(rate int) { p.next = p.next.Add(time.Second / time.Duration(max(rate, 1))) }
