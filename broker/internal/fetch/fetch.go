package fetch

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/request/refusal"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/quota"
)

// Config is api.Config, which documents the fields.
type Config struct {
	MaxBytes          int32
	SessionSlots      int
	SessionPartitions int
	SessionIdle       time.Duration
	RackAware         bool
	Throttle          *quota.Rate
	Quota             Quota
}

// Quota applies consumer_byte_rate.
type Quota interface {
	FetchAllowance(req *server.Request) int
}

func (c *Config) setDefaults() {
	if c.MaxBytes == 0 {
		c.MaxBytes = 55 << 20
	}
	if c.SessionSlots == 0 {
		c.SessionSlots = 1000
	}
	if c.SessionPartitions == 0 {
		c.SessionPartitions = 4_000_000
	}
	if c.SessionIdle == 0 {
		c.SessionIdle = 2 * time.Minute
	}
}

// Images provides the metadata.
type Images interface {
	Image() *metadata.Image
	// CatchUp waits until the image shows what the controller had committed at the time of the call.
	CatchUp(ctx context.Context) error
}

// Partitions finds the local replicas, and reports when a follower gets another partition.
// *replica.Manager implements it.
type Partitions interface {
	Partition(topicID protocol.UUID, partition int32) (*replica.Partition, bool)
	ParkForArrival(w *replica.Waiter, follower protocol.NodeID, deadline time.Time) (until time.Time, leave func() bool)
}

// Handler handles the Fetch requests of consumers and followers.
type Handler struct {
	cfg        Config
	images     Images
	partitions Partitions
	sessions   *sessionCache
	// parkedItems counts the partitions of parked incremental fetches.
	parkedItems   atomic.Int64
	remoteReaders remoteReaders
	log           zerolog.Logger
}

// New returns the handler for the partitions of this broker.
func New(cfg Config, images Images, partitions Partitions, log zerolog.Logger) *Handler {
	cfg.setDefaults()
	return &Handler{
		cfg: cfg, images: images, partitions: partitions,
		sessions: newSessionCache(cfg.SessionSlots, cfg.SessionPartitions, cfg.SessionIdle), log: log,
	}
}

// fetchRun is one fetch in progress. One goroutine owns it at a time.
type fetchRun struct {
	h       *Handler
	version int16
	// connection has the listener whose endpoints the client can use.
	connection
	// permissions are nil if the client may read every topic.
	permissions server.Permissions
	errors      server.ErrorCounter
	received    time.Time
	deadline    time.Time
	minBytes    int
	maxBytes    int
	byID        bool
	replica     protocol.NodeID // NoNode for a consumer
	// replicaEpoch is the follower's broker epoch, or −1 if the request has none.
	replicaEpoch protocol.BrokerEpoch
	follower     bool
	// epochStatus is the result of the last broker epoch check.
	epochStatus epochStatus
	// rack is the consumer's rack, if it has sent one. followerToo is set if a follower may serve
	// it.
	rack        string
	followerToo bool

	readCommitted bool

	scratch
	// parked is the number of partitions that this fetch has added to Handler.parkedItems.
	parked int

	// behind is set if the follower has yet to learn the high watermark or the new log start offset
	// of any partition.
	behind bool
	remote remoteState

	session      *fetchSession // of an incremental fetch
	sessionEpoch int32         // the session's epoch after this request
	wantsSession bool          // a full fetch that requests a session
}

// scratch is the memory that consecutive fetches of a session reuse.
type scratch struct {
	items  []fetchItem
	waiter *replica.Waiter // nil until a fetch parks
}

// fetchItem is one partition of a fetch, in the order of reading.
type fetchItem struct {
	key       fetchKey
	params    fetchParams
	name      string            // the topic's name; "" if its ID was never known
	cached    *sessionPartition // in the session of an incremental fetch
	partition *replica.Partition
	fetched   replica.Fetched
	size      int // of the records read
	// redirected is set if nothing was read, because the consumer should read from readReplica.
	redirected  bool
	readReplica protocol.NodeID
	err         error
	// unresolved is set if err occurred before the partition was read. Kafka then writes an empty
	// list of aborted transactions instead of null.
	unresolved bool
	unchanged  bool // omitted from an incremental response
	watched    bool // the session tracks the idle partition with a replica.Watch from now on
	// group is the number of consecutive partitions of one topic in the response. It is set only in
	// the first of those items.
	group int
}

// highWatermark returns the value for the response.
func (it *fetchItem) highWatermark() int64 {
	if it.err != nil {
		return -1
	}
	return it.fetched.HighWatermark
}

// logStartOffset returns the value for the response.
func (it *fetchItem) logStartOffset() int64 {
	if it.err != nil {
		return -1
	}
	return it.fetched.LogStartOffset
}

// Handle responds with the available records, or parks the request until there are enough or its
// wait time ends.
func (h *Handler) Handle(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.FetchRequest)
	if body.IsolationLevel != 0 && body.IsolationLevel != 1 {
		return server.Answer{Response: refusal.Response(body, int16(protocol.ErrUnknownServerError), nil)}
	}
	run := h.newRun(body, req)
	if err := h.sessions.begin(run, body, req.Received); err != nil {
		return server.Answer{Response: fetchError(body.Version, err, noFetchSession)}
	}
	if h.cfg.Quota != nil && !run.limit(h.cfg.Quota.FetchAllowance(req)) {
		return run.respond()
	}
	h.resolve(run)
	if run.read() || (body.MaxWaitMillis <= 0 && run.remote.awaited == 0) {
		if run.hasOutOfRange() {
			return server.Answer{Wait: run.confirmOutOfRange}
		}
		return run.respond()
	}
	run.deadline = req.Received.Add(saturate.Millis(body.MaxWaitMillis))
	return server.Answer{Wait: run.wait, Brief: run.parkUntil().Sub(req.Received) <= server.BriefWait}
}

func (h *Handler) newRun(body *kmsg.FetchRequest, req *server.Request) *fetchRun {
	run := &fetchRun{
		h:             h,
		version:       body.Version,
		connection:    connection{req.Conn.Listener, req.Conn.ID},
		permissions:   req.Permissions,
		errors:        req.ErrorCounter(),
		received:      req.Received,
		maxBytes:      int(min(body.MaxBytes, h.cfg.MaxBytes)),
		byID:          body.Version >= 13,
		replica:       protocol.NodeID(body.ReplicaID),
		replicaEpoch:  -1,
		readCommitted: body.IsolationLevel == 1,
	}
	if body.Version >= 15 {
		run.replica, run.replicaEpoch = protocol.NodeID(body.ReplicaState.ID), protocol.BrokerEpoch(body.ReplicaState.Epoch)
	}
	run.follower = run.replica >= 0
	if body.Version >= 11 {
		run.rack = body.Rack
	}
	// Before v11, consumers cannot read from followers, and assume that the leader responds.
	run.followerToo = !run.follower && (body.Version >= 11 || run.replica != protocol.NoNode)
	run.minBytes = min(int(body.MinBytes), run.maxBytes)
	return run
}

// limit applies a quota's allowance, and reports whether anything may be read. If not, the response
// lists no partition, so the session's next response still reports each of them.
func (run *fetchRun) limit(allowance int) bool {
	if allowance == 0 {
		run.items, run.wantsSession = nil, false
		return false
	}
	run.maxBytes, run.minBytes = min(run.maxBytes, allowance), min(run.minBytes, allowance)
	return true
}

// addPartitions lists the partitions of a full fetch. A repeated partition is read once, with its
// last parameters.
func (run *fetchRun) addPartitions(body *kmsg.FetchRequest) {
	n := 0
	for i := range body.Topics {
		n += len(body.Topics[i].Partitions)
	}
	run.items = takeItems(n)
	var seen map[fetchKey]int
	if n > FewPartitions {
		seen = make(map[fetchKey]int, n)
	}
	for i := range body.Topics {
		t := &body.Topics[i]
		for j := range t.Partitions {
			key, params := fetchKeyOf(t, j), fetchParamsOf(&t.Partitions[j])
			if at := run.find(key, seen); at >= 0 {
				run.items[at].params = params
				continue
			}
			if seen != nil {
				seen[key] = len(run.items)
			}
			run.items = append(run.items, fetchItem{key: key, params: params, name: key.name})
		}
	}
}

// FewPartitions is the number of partitions up to which a linear search finds duplicates, without
// allocating a map.
const FewPartitions = 16

func (run *fetchRun) find(key fetchKey, seen map[fetchKey]int) int {
	if seen != nil {
		if at, ok := seen[key]; ok {
			return at
		}
		return -1
	}
	for i := range run.items {
		if run.items[i].key == key {
			return i
		}
	}
	return -1
}

// resolve finds the partitions of the items.
func (h *Handler) resolve(run *fetchRun) {
	img := h.images.Image()
	for i := range run.items {
		it := &run.items[i]
		topic, err := resolveTopic(img, it, run.byID)
		if !errors.Is(err, protocol.ErrUnknownTopicID) && !run.authorize(it) {
			err = protocol.ErrTopicAuthorizationFailed
		}
		if err == nil {
			if _, ok := topic.Partition(it.key.partition); !ok {
				err = protocol.ErrUnknownTopicOrPartition
			}
		}
		if err != nil {
			it.err, it.unresolved = err, !errors.Is(err, protocol.ErrInconsistentTopicID)
			continue
		}
		p, ok := h.partitions.Partition(topic.ID, it.key.partition)
		if !ok {
			it.err = protocol.ErrNotLeaderForPartition
			continue
		}
		it.partition = p
	}
}

// authorize reports whether the client may read the topic of an item.
func (run *fetchRun) authorize(it *fetchItem) bool {
	return run.permissions == nil || run.permissions.Authorize(kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, it.name)
}

// resolveTopic finds the topic of an item. It distinguishes a deleted topic that the session
// knew from an ID that was never known.
func resolveTopic(img *metadata.Image, it *fetchItem, byID bool) (*metadata.Topic, error) {
	if !byID {
		if t, ok := img.Topic(it.key.name); ok {
			return t, nil
		}
		return nil, protocol.ErrUnknownTopicOrPartition
	}
	if t, ok := img.TopicByID(it.key.id); ok {
		it.name = t.Name
		return t, nil
	}
	if it.name == "" {
		return nil, protocol.ErrUnknownTopicID
	}
	if _, ok := img.Topic(it.name); ok {
		return nil, protocol.ErrInconsistentTopicID // the topic was recreated
	}
	return nil, protocol.ErrUnknownTopicOrPartition
}

// read reads all partitions, and reports whether to respond at once. The response is due if the
// fetch has its minimum bytes or any remote records, if it has no partitions, or if a partition has
// an error, a preferred read replica or a diverging epoch. While a slow client's fetch waits for
// downloads from remote storage, having enough bytes does not make the response due (remote.go).
func (run *fetchRun) read() bool {
	run.epochStatus = run.checkEpoch(run.h.images.Image())
	available := 0
	run.remote.bytes, run.remote.awaited = 0, 0
	left, ready, urgent := run.maxBytes, 0, len(run.items) == 0 && run.session == nil
	for i := range run.items {
		it := &run.items[i]
		if it.partition == nil {
			urgent = true
			continue
		}
		// Only the first batch of the whole response may exceed the limits.
		run.readItem(it, left, ready == 0)
		ready += it.size
		available += it.available(left)
		left = max(0, left-it.size)
		if it.err != nil || it.redirected || it.fetched.Diverges {
			urgent = true
		}
		if run.follower && it.fetched.HighWatermark > it.params.highWatermark {
			run.behind = true
		}
	}
	return urgent || (run.remote.awaited == 0 && (run.remote.bytes > 0 || available >= run.minBytes))
}

// available returns how much a partition counts toward the minimum bytes. As in Kafka, one with
// more records than fit counts as its whole limit, since waiting would add nothing.
func (it *fetchItem) available(left int) int {
	if it.size > 0 && it.fetched.Records.NextOffset() < it.fetched.VisibleEnd {
		return max(it.size, min(int(it.params.maxBytes), left))
	}
	return it.size
}

func (run *fetchRun) readItem(it *fetchItem, left int, minOneBatch bool) {
	if it.readReplica, it.redirected = run.preferredReadReplica(it); it.redirected {
		left, minOneBatch = 0, false
	}
	it.fetched, it.err = it.partition.Fetch(run.request(it, left, minOneBatch))
	if it.err == nil && run.epochStatus == epochStale {
		run.release(it)
		it.err = protocol.ErrNotLeaderForPartition // as in Kafka
	}
	if protocol.IsBug(it.err) {
		run.h.log.Error().Err(it.err).Str("topic", it.name).Int32("partition", it.key.partition).
			Int64("offset", it.params.offset).Msg("failed to read the partition for a fetch")
	}
	if it.err == nil && run.version < 10 && it.partition.Config().FetchNeedsZstd() {
		// A client this old cannot read zstd (KIP-110).
		run.release(it)
		it.err, it.unresolved = protocol.ErrUnsupportedCompressionType, true
	}
	it.size = 0
	if it.fetched.Records != nil {
		it.size = it.fetched.Records.Size()
		if it.fetched.Records.Remote() {
			run.remote.bytes += it.size
		}
	} else if run.replica == protocol.NoNode {
		run.noteEmpty(it, left)
	}
}

func (run *fetchRun) request(it *fetchItem, left int, minOneBatch bool) replica.FetchRequest {
	return replica.FetchRequest{
		Offset:             it.params.offset,
		MaxBytes:           min(int(it.params.maxBytes), left),
		MinOneBatch:        minOneBatch,
		ReadCommitted:      run.readCommitted,
		Replica:            run.replica,
		ReplicaEpoch:       run.replicaEpoch,
		Unproven:           run.epochStatus != epochCurrent,
		CurrentLeaderEpoch: it.params.currentLeaderEpoch,
		LastFetchedEpoch:   it.params.lastFetchedEpoch,
		LogStartOffset:     it.params.logStartOffset,
		HighWatermark:      it.params.highWatermark,
		FollowerToo:        run.followerToo,
		Throttle:           run.h.cfg.Throttle,
		SkipRemote:         run.remoteIsFull(),
	}
}

func (run *fetchRun) release(it *fetchItem) {
	if it.fetched.Records != nil {
		it.fetched.Records.Release()
		it.fetched.Records = nil
	}
}

func (run *fetchRun) releaseAll() {
	for i := range run.items {
		run.release(&run.items[i])
	}
}

// charge adds the size of the response's throttled records to the replication throttle.
func (run *fetchRun) charge() {
	for i := range run.items {
		if it := &run.items[i]; it.fetched.Throttled {
			run.h.cfg.Throttle.Add(it.size)
		}
	}
}

// respond updates the session and encodes the response.
func (run *fetchRun) respond() server.Answer {
	session, err := run.h.sessions.finish(run, run.received)
	if err != nil {
		run.releaseAll()
		return server.Answer{Response: fetchError(run.version, err, session)}
	}
	run.charge()
	if run.remote.downloads || run.remote.bytes > 0 {
		run.h.remoteReaders.responded(run.connection, time.Now())
	}
	parts := run.encode(session)
	if run.session != nil {
		run.session.recycle(&run.scratch)
	} else {
		returnItems(run.items)
		run.items = nil
	}
	return server.Answer{Parts: parts}
}

// fetchError returns a response with a top-level error.
func fetchError(version int16, err error, session int32) *kmsg.FetchResponse {
	resp := kmsg.NewPtrFetchResponse()
	resp.Version = version
	resp.ErrorCode = int16(protocol.CodeOf(err))
	resp.SessionID = session
	return resp
}
