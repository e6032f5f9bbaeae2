package clientquota

import (
	"math"
	"time"

	"github.com/klamm/klamm/protocol/server"
)

const (
	// maxFetchThrottle is below the request and session timeouts of the usual clients, some of
	// which send heartbeats on the muted connection. A longer debt takes several empty responses.
	maxFetchThrottle = 5 * time.Second
	// turnsPerWindow is how many responses share one window's worth once the bucket is empty.
	turnsPerWindow = 4
)

// FetchAllowance returns how many bytes of records a fetch may return: what the client has saved, which
// is at most one window's worth, or else one turn. A first batch that is larger is returned whole.
//
// It returns 0 if the response must be empty, because the debt exceeds the connection's credit.
func (q *Quotas) FetchAllowance(req *server.Request) int {
	g, ok := q.rules.Load().find(Fetch, req.Conn.Principal, req.ClientID)
	if !ok || fromNode(req) {
		return math.MaxInt32
	}
	waited, _ := req.Conn.Deferred()
	debt := q.buckets[Fetch].debt(g)
	deferred := debt > q.credit(waited)
	req.Conn.SetDeferred(deferred)
	if deferred {
		return 0
	}
	turn := max(-debt, q.cfg.Clients.Size/turnsPerWindow)
	return int(min(math.Ceil(g.rate*turn.Seconds()), math.MaxInt32))
}

// credit is the debt up to which a connection gets records after it has waited for them. It grows
// with the wait, so the connections that have waited longest go first and reconnecting gains
// nothing. It grows slowly, so the debt stays within a few windows for any number of connections.
func (q *Quotas) credit(waited time.Duration) time.Duration {
	window := float64(q.cfg.Clients.Size)
	return time.Duration(window * math.Log2(1+float64(waited)/window))
}

// chargeFetch charges a response, and returns its throttle time.
func (q *Quotas) chargeFetch(g grant, conn *server.Conn, bytes int) time.Duration {
	waited, deferred := conn.Deferred()
	if !deferred {
		debt, _ := q.buckets[Fetch].charge(g, bytes, always)
		return min(debt, maxFetchThrottle)
	}
	// Empty responses are free, or those of many consumers would use up a small quota.
	debt, _ := q.buckets[Fetch].charge(g, 0, always)
	// The credit grows meanwhile, and the connection must be back before one that has just had its turn.
	gap := max(debt-q.credit(waited), min(debt, 2*q.cfg.Clients.Size/turnsPerWindow))
	return min(gap/2, maxFetchThrottle)
}
