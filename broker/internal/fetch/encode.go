package fetch

import (
	"encoding/binary"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// Encoder writes the body of a FetchResponse in pieces, so that record bytes
// go from file to socket without passing through here:
//
//	throttle time   int32
//	error code      int16   v7+
//	session id      int32   v7+
//	topics          array
//	  name          string  up to v12
//	  id            uuid    v13+
//	  partitions    array
//	    partition          int32
//	    error code         int16
//	    high watermark     int64
//	    last stable offset int64
//	    log start offset   int64   v5+
//	    aborted            nullable array of (producer id int64, first offset int64)
//	    preferred replica  int32   v11+
//	    records            bytes
//	    tags               v12+: 0 diverging epoch (epoch int32, end offset int64),
//	                             1 current leader (id int32, epoch int32)
//	  tags          v12+
//	tags            v12+: 0 node endpoints, v16+
//
// From v12 on, each length is an unsigned varint that holds the length plus one (KIP-482).
type Encoder struct {
	flexible bool
	version  int16
	inTopic  bool // a topic's tags have yet to be written
	buf      []byte
	start    int // where the current part begins in buf
	parts    []server.Part
}

func newEncoder(version int16, sizeHint, regions int) *Encoder {
	return &Encoder{
		flexible: version >= 12, version: version,
		buf:   make([]byte, 0, sizeHint),
		parts: make([]server.Part, 0, 2*regions+1),
	}
}

// NewFlexibleEncoder returns an encoder for another flexible response with records, such as that
// of ShareFetch. The caller writes its fields one by one.
func NewFlexibleEncoder(partitions int) *Encoder {
	return &Encoder{flexible: true, buf: make([]byte, 0, headerSize+partitions*(topicSize+partitionSize))}
}

// Finish returns the parts.
func (w *Encoder) Finish() []server.Part {
	w.cut()
	return w.parts
}

// cut ends the current part. If buf grows later, the part keeps the old array.
func (w *Encoder) cut() {
	if len(w.buf) > w.start {
		w.parts = append(w.parts, server.Part{Bytes: w.buf[w.start:len(w.buf):len(w.buf)]})
		w.start = len(w.buf)
	}
}

// Int16 writes an integer.
func (w *Encoder) Int16(v int16) { w.buf = binary.BigEndian.AppendUint16(w.buf, uint16(v)) }

// Int32 writes an integer.
func (w *Encoder) Int32(v int32) { w.buf = binary.BigEndian.AppendUint32(w.buf, uint32(v)) }

// Int64 writes an integer.
func (w *Encoder) Int64(v int64) { w.buf = binary.BigEndian.AppendUint64(w.buf, uint64(v)) }

// UUID writes a topic ID.
func (w *Encoder) UUID(id protocol.UUID) { w.buf = append(w.buf, id[:]...) }

// Result writes an error code and its message.
func (w *Encoder) Result(err error) {
	w.Int16(int16(protocol.CodeOf(err)))
	message := protocol.MessageOf(err)
	if message != nil {
		message = new(wire.ShortenMessage(*message))
	}
	w.nullableString(message)
}

// Length writes the length of an array or of bytes.
func (w *Encoder) Length(n int) {
	if w.flexible {
		w.buf = binary.AppendUvarint(w.buf, uint64(n)+1)
		return
	}
	w.Int32(int32(n))
}

// null writes a null array.
func (w *Encoder) null() {
	if w.flexible {
		w.buf = append(w.buf, 0)
		return
	}
	w.Int32(-1)
}

func (w *Encoder) string(s string) {
	if w.flexible {
		w.buf = binary.AppendUvarint(w.buf, uint64(len(s))+1)
	} else {
		w.Int16(int16(len(s)))
	}
	w.buf = append(w.buf, s...)
}

func (w *Encoder) nullableString(s *string) {
	switch {
	case s != nil:
		w.string(*s)
	case w.flexible:
		w.buf = append(w.buf, 0)
	default:
		w.Int16(-1)
	}
}

// NoTags writes an empty section of tagged fields.
func (w *Encoder) NoTags() {
	if w.flexible {
		w.buf = append(w.buf, 0)
	}
}

func (w *Encoder) header(code protocol.Error, session int32, topics int) {
	w.Int32(0) // throttle time
	if w.version >= 7 {
		w.Int16(int16(code))
		w.Int32(session)
	}
	w.Length(topics)
}

// topic ends the previous topic and begins the next.
func (w *Encoder) topic(name string, id protocol.UUID, partitions int) {
	w.endTopic()
	w.inTopic = true
	if w.version >= 13 {
		w.UUID(id)
	} else {
		w.string(name)
	}
	w.Length(partitions)
}

func (w *Encoder) endTopic() {
	if w.inTopic {
		w.NoTags()
	}
	w.inTopic = false
}

// partitionResponse is one partition of a response.
type partitionResponse struct {
	partition                                       int32
	code                                            protocol.Error
	highWatermark, lastStableOffset, logStartOffset int64
	aborted                                         []abortedTransaction
	abortedNull                                     bool
	records                                         server.Region   // nil for none
	readReplica                                     protocol.NodeID // the preferred read replica (KIP-392), or NoNode
	diverges                                        bool
	divergingEpoch                                  protocol.LeaderEpoch
	divergingEnd                                    int64
	currentLeader                                   protocol.NodeID // both are −1 if the response names no leader
	currentLeaderEpoch                              protocol.LeaderEpoch
}

// abortedTransaction names records that a read_committed consumer must skip.
type abortedTransaction struct{ producerID, firstOffset int64 }

func (w *Encoder) partition(a *partitionResponse) {
	w.Int32(a.partition)
	w.Int16(int16(a.code))
	w.Int64(a.highWatermark)
	w.Int64(a.lastStableOffset)
	if w.version >= 5 {
		w.Int64(a.logStartOffset)
	}
	if a.abortedNull {
		w.null()
	} else {
		w.Length(len(a.aborted))
	}
	for _, t := range a.aborted {
		w.Int64(t.producerID)
		w.Int64(t.firstOffset)
		w.NoTags()
	}
	if w.version >= 11 {
		w.Int32(int32(a.readReplica))
	}
	w.Records(a.records)
	if w.flexible {
		w.partitionTags(a)
	}
}

// Records writes a field of records, which is empty if r is nil.
func (w *Encoder) Records(r server.Region) {
	if r == nil {
		w.Length(0)
		return
	}
	w.Length(r.Size())
	w.cut()
	w.parts = append(w.parts, server.Part{Region: r})
}

func (w *Encoder) partitionTags(a *partitionResponse) {
	leader := a.currentLeader != protocol.NoNode || a.currentLeaderEpoch != -1
	count := byte(0)
	if a.diverges {
		count++
	}
	if leader {
		count++
	}
	w.buf = append(w.buf, count)
	if a.diverges {
		w.buf = append(w.buf, 0, 4+8+1) // tag, size
		w.Int32(int32(a.divergingEpoch))
		w.Int64(a.divergingEnd)
		w.NoTags()
	}
	if leader {
		w.buf = append(w.buf, 1, 4+4+1)
		w.Int32(int32(a.currentLeader))
		w.Int32(int32(a.currentLeaderEpoch))
		w.NoTags()
	}
}

// Endpoint is the address of a leader that the response names (KIP-951).
type Endpoint struct {
	ID   protocol.NodeID
	Host string
	Port int32
	Rack *string
}

// Endpoints writes an array of node endpoints.
func (w *Encoder) Endpoints(nodes []Endpoint) {
	w.Length(len(nodes))
	for _, n := range nodes {
		w.Int32(int32(n.ID))
		w.string(n.Host)
		w.Int32(n.Port)
		w.nullableString(n.Rack)
		w.NoTags()
	}
}

// trailer ends the body.
func (w *Encoder) trailer(nodes []Endpoint) {
	w.endTopic()
	if !w.flexible {
		return
	}
	if len(nodes) == 0 {
		w.NoTags()
		return
	}
	w.buf = append(w.buf, 1, 0) // one tag, number 0
	// The size precedes the array, so write the array first and then move it.
	at := len(w.buf)
	w.Endpoints(nodes)
	body := append([]byte(nil), w.buf[at:]...)
	w.buf = binary.AppendUvarint(w.buf[:at], uint64(len(body)))
	w.buf = append(w.buf, body...)
}
