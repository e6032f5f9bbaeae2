package server

// defaultMemory is what a server without a Memory of its own may use.
const defaultMemory = 512 << 20

// Memory limits the bytes of requests that are being read, handled or responded to,
// like queued.max.request.bytes. A connection that finds it used up waits and is not
// read. Connections that stall while others wait for their share are closed.
//
// A request takes the budgets in this order, which rules out a deadlock:
//
//	eager     the buffer of a request, or the first MiB of a larger one, once its
//	          first 16 KiB have arrived
//	steps     the same if eager is used up: a buffer of 16 KiB that grows fourfold
//	          each time it is full
//	large     all of a request above 1 MiB, once its first MiB has arrived
//	decode    the most that decoding can allocate, until the request is measured
//	handle    an estimate from the request's entries, until the response is written
//	          (a listing now waits for its turn, which it keeps until it is encoded)
//	response  a large encoded response, until it is written
//	copying   a large buffer for the records of a response that sendfile does not send
//
// Nobody waits for eager or copying. Clients that use them up and then stall only make the
// buffers of other clients grow in steps, or stay small.
//
// Requests up to smallFrame are read in the connection's own buffer and take no
// budget, so heartbeats pass when producers have used up everything.
type Memory struct {
	eager, copying                  *allowance
	steps                           [classes]*budget // by class; the first is not used
	large, decode, handle, response *budget
}

// NewMemory divides bytes among the budgets.
func NewMemory(bytes int64) *Memory {
	m := &Memory{
		eager:    &allowance{size: bytes / 8},
		copying:  &allowance{size: bytes / 32},
		large:    newBudget(max(bytes/4, maxPooled)),
		decode:   newBudget(max(bytes/8, maxPooled)),
		handle:   newBudget(max(bytes/4, maxPooled)),
		response: newBudget(max(bytes/8, maxPooled)),
	}
	for c := range m.steps {
		m.steps[c] = newBudget(max(bytes/32, int64(classSize(c))))
		m.steps[c].isForFrames = true
	}
	m.large.isForFrames = true
	return m
}

// LimitCopying lowers the bytes of the large buffers that copy records where sendfile cannot. Call it
// before the first connection. The default is 1/32 of the memory.
func (m *Memory) LimitCopying(bytes int64) { m.copying.size = min(m.copying.size, bytes) }

// LimitWaitingResponses limits the bytes of large responses that wait for memory. Unlike a
// waiting request, such a response has already been built, so one that does not fit closes
// its connection. The limit must hold the largest response, which is half of
// Config.MaxRequestMemory. Call it before the first connection. The default is no limit.
func (m *Memory) LimitWaitingResponses(bytes int64) { m.response.queued = &allowance{size: bytes} }
