package server

import (
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server/internal/errorcodes"
)

const (
	// countedVersions is above the highest version of every API.
	countedVersions = 32
	// countedCodes is above the number of error codes, which begin at -1.
	countedCodes = 160
)

// ErrorCounter counts the error codes of one API. The zero value discards them.
type ErrorCounter struct{ stats *apiStats }

// ErrorCounter returns the counter for the codes that a handler encodes in Answer.Parts.
// The server itself counts the codes of Answer.Response and Answer.Close.
func (r *Request) ErrorCounter() ErrorCounter { return ErrorCounter{r.stats} }

// Add counts a code n times. A code out of range counts as UNKNOWN_SERVER_ERROR.
func (c ErrorCounter) Add(code protocol.Error, n int) {
	if c.stats == nil || n == 0 {
		return
	}
	if code < 0 || code >= countedCodes-1 {
		code = protocol.ErrUnknownServerError
	}
	c.stats.codes[code+1].Add(uint64(n))
}

func (c ErrorCounter) addAnswer(a *Answer, version int16) {
	switch {
	case a.Close != nil:
		if !protocol.IsBug(a.Close) { // it has a code, as after a failed Produce with acks=0
			c.Add(protocol.CodeOf(a.Close), 1)
		}
	case a.Response != nil:
		a.Response.SetVersion(version)
		c.Add(protocol.None, errorcodes.Count(a.Response, func(code protocol.Error) { c.Add(code, 1) }))
	}
}

// CountForwarded counts the request inside the Envelope r, and the error codes of its response.
func (r *Request) CountForwarded(inner *Request, resp kmsg.Response) {
	if r.stats != nil {
		stats := r.Conn.server.cfg.Latencies.countRequest(r.Conn, inner.Key, inner.Version)
		ErrorCounter{stats}.addAnswer(&Answer{Response: resp}, inner.Version)
	}
}

// EachRequestCount calls visit for each API and version that has had a request. As in Kafka,
// a fetch counts both as Fetch and as FetchConsumer or FetchFollower.
func (l *Latencies) EachRequestCount(visit func(request string, version int16, count uint64)) {
	for slot := range int16(anyFetch + 1) {
		var counts [countedVersions]uint64
		for s := range l.statsOf(slot) {
			addCounts(counts[:], s.versions[:])
		}
		for version, n := range counts {
			if n > 0 {
				visit(requestName(slot), int16(version), n)
			}
		}
	}
}

// EachErrorCount calls visit for each API and error code that has occurred, including NONE.
// As in Kafka, Fetch is not split.
func (l *Latencies) EachErrorCount(visit func(request string, code protocol.Error, count uint64)) {
	for slot := range int16(anyFetch + 1) {
		if slot == consumerFetch || slot == followerFetch {
			continue
		}
		var counts [countedCodes]uint64
		for s := range l.statsOf(slot) {
			addCounts(counts[:], s.codes[:])
		}
		for i, n := range counts {
			if n > 0 {
				visit(requestName(slot), protocol.Error(i-1), n)
			}
		}
	}
}

func addCounts(sums []uint64, counters []atomic.Uint64) {
	for i := range counters {
		sums[i] += counters[i].Load()
	}
}
