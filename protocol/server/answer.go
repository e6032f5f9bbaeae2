package server

import (
	"context"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// Request is one decoded request.
//
// The records and tagged fields of a Produce alias the frame, whose buffer is reused as soon as
// Handle has returned. Every other Body stays valid. Its byte fields and the UnknownTags of its
// structs share one allocation, so a handler copies or drops those in what it stores.
type Request struct {
	Key, Version  int16
	CorrelationID int32
	// ClientID is empty for null too.
	ClientID string
	// Body has its version set.
	Body kmsg.Request
	// Conn is the connection that it came by.
	Conn *Conn
	// Received is when its frame was complete.
	Received time.Time
	// FrameSize is the size of the request on the wire without the size
	// field, for quotas and metrics.
	FrameSize int
	// Forwarded is true for a request that came in an Envelope. Conn then describes the
	// original client, and is not a connection of this server.
	Forwarded bool
	// Permissions are what the client may do. An API's Rule sets them; nil permits everything.
	Permissions Permissions

	stats *apiStats // nil if the request is not counted
}

// Handler does the ordered part of a request and says how it is answered. It
// runs on the connection's reader goroutine: while it runs nothing else of the
// connection is read. ctx ends with the connection and carries cancellation
// only.
type Handler func(ctx context.Context, req *Request) Answer

// Answer is how a request is answered. Exactly one of the fields is set, or Wait
// and Ready.
type Answer struct {
	// Response is encoded by the server in the request's version.
	Response kmsg.Response
	// Wait completes the answer later: a parked fetch, acks=all. It runs on
	// the connection's writer goroutine when all earlier answers have been
	// written, owns its deadline, and returns soon after ctx has ended. It is
	// called exactly once, with an ended ctx if the connection is gone by
	// then, so that it may take back what its handler registered.
	Wait func(ctx context.Context) Answer
	// Ready tells that Wait would return at once, so that earlier answers may
	// leave in one write with this one. It runs on the writer goroutine, before
	// Wait if at all, and does not block.
	Ready func() bool
	// Brief says that Wait returns within about BriefWait. The connection's reader may then run it,
	// and notices only afterwards that the client has disconnected.
	Brief bool
	// Parts are the encoded body without response header, in pieces.
	Parts []Part
	// None says that the request gets no answer at all (acks=0).
	None bool
	// Close ends the connection once earlier answers have been written. It
	// is logged at debug.
	Close error
}

// BriefWait is the default of fetch.max.wait.ms and of replica.fetch.wait.max.ms.
const BriefWait = 500 * time.Millisecond

// Part is a piece of an encoded body: bytes, or a region of a file.
type Part struct {
	Bytes  []byte
	Region Region
}

// Region is a range of a file that goes to the socket without passing through
// our memory where that is possible. Its bytes must not change and must not go
// away before Release.
type Region interface {
	// Size is the number of bytes; it does not change.
	Size() int
	// ReadAt reads from the region, off counted from its start.
	ReadAt(p []byte, off int64) (int, error)
	// File returns the file and the region's position in it; ok is false
	// where there is no real file (in tests).
	File() (f *os.File, pos int64, ok bool)
	// Release gives the region back. The server calls it exactly once,
	// whether the region was sent or not.
	Release()
}

// Then returns an answer that is passed through change once it is complete.
func (a Answer) Then(change func(Answer) Answer) Answer {
	if a.Wait == nil {
		return change(a)
	}
	return Answer{Ready: a.Ready, Brief: a.Brief, Wait: func(ctx context.Context) Answer { return a.Wait(ctx).Then(change) }}
}

// blocks tells whether completing the answer may take time.
func (a *Answer) blocks() bool { return a.Wait != nil && (a.Ready == nil || !a.Ready()) }

// release gives back the regions of an answer.
func (a *Answer) release() {
	for i := range a.Parts {
		if r := a.Parts[i].Region; r != nil {
			a.Parts[i].Region = nil
			r.Release()
		}
	}
}

// API is a served API: its key, the versions served (inclusive) and who
// handles it.
type API struct {
	Key, Min, Max int16
	Handle        Handler
	// Access authorizes the API's requests. It is mandatory with Config.RequireAccessRules.
	Access Rule
	// RunsAhead lets a request be handled while earlier requests of APIs that
	// run ahead are unanswered. Everything else waits until all earlier
	// answers have been written, as Kafka's connections do one request at a
	// time. Only Produce and the share coordinator's APIs set it.
	RunsAhead bool
	// IsListing, if set, reports whether a request that names its resources gets a large
	// response. The server builds only a few of those at a time, like lists of all resources.
	IsListing func(kmsg.Request) bool
}

// Serve is an API in all versions that Kafka has of it.
func Serve(key kmsg.Key, handle Handler) API {
	info, ok := protocol.API(key.Int16())
	if !ok {
		panic("protocol/server: Kafka has no API " + key.Name())
	}
	return API{Key: info.Key, Min: info.Min, Max: info.Max, Handle: handle}
}
