package follower

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// Conn is one connection to a controller.
type Conn interface {
	// Request sends a request in the highest version that both sides support, and returns the
	// response. After an error the connection is unusable.
	Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
	Close() error
}

// Replica is this node's copy of the log and the state replayed from it: a *replay.Replayer. Its
// errors are fatal.
type Replica interface {
	// End returns the next offset to fetch and the epoch of the record before it.
	End() (int64, protocol.LeaderEpoch)
	// Replayed returns the end offset of the records that are known to be committed.
	Replayed() int64
	Append(batches []byte) error
	Advance(highWatermark int64) error
	Truncate(epoch protocol.LeaderEpoch, end int64) error
	Install(id snapshot.ID) error
}

// Config configures a Follower.
type Config struct {
	NodeID      protocol.NodeID
	DirectoryID protocol.UUID
	ClusterID   string
	// Voters maps the voters of a static quorum to their HOST:PORT. Bootstrap lists the addresses
	// at which to look for the leader of a dynamic quorum.
	Voters    map[protocol.NodeID]string
	Bootstrap []string
	Dial      func(ctx context.Context, addr string) (Conn, error)
	// DialNode, if set, replaces Dial. It verifies that addr leads to the given node;
	// NoNode accepts any. Its connections must time out by themselves when no data
	// arrives, because the follower then sets no deadline: a large response may take
	// any time over a slow link.
	DialNode func(ctx context.Context, node protocol.NodeID, addr string) (Conn, error)
	Replica  Replica
	// History, if set, makes the follower verify each leader before it takes records from it.
	History History
	// FS and Dir locate the log's directory, which holds the checkpoints.
	FS  vfs.FS
	Dir string
	// Known returns the addresses of the controllers that the log lists. They are tried in addition
	// to Voters and Bootstrap. It may be nil.
	Known func() map[protocol.NodeID]string
	// Retrying, if set, is called by Run after each failed attempt to fetch. It may do slow work to
	// find more addresses for Known.
	Retrying func()
	// Tasks, if set, gets the failures to fetch.
	Tasks *failure.Board
	// Due blocks until this node should fetch, or ctx is done. A controller fetches only while it
	// does not receive the log through Raft. Due calls idle before it blocks. If Due is nil, the
	// node always fetches.
	Due func(ctx context.Context, idle func())
	// Epoch is the newest epoch that this node knew before it restarted. Learned durably stores the
	// leader, which may be NoNode, and its epoch.
	Epoch   protocol.ControllerEpoch
	Learned func(leader protocol.NodeID, epoch protocol.ControllerEpoch) error
	// MaxWait is how long a leader may hold a fetch. Default 500 ms, Kafka's.
	MaxWait time.Duration
	// RequestTimeout bounds a request, not counting MaxWait. The follower gives up on a leader that
	// is silent for longer. Default 2 s (controller.quorum.request.timeout.ms).
	RequestTimeout time.Duration
	// RetryBackoff is the delay after a failed request. It doubles with further failures,
	// up to 500 ms. Default 20 ms (controller.quorum.retry.backoff.ms).
	RetryBackoff time.Duration
	// FetchMaxBytes and SnapshotMaxBytes bound the records and the snapshot data in one
	// response. Default 8 MiB (controller.quorum.fetch.max.bytes and
	// controller.quorum.fetch.snapshot.max.bytes).
	FetchMaxBytes, SnapshotMaxBytes int32
}

// maxFetchBytes is the default of FetchMaxBytes and SnapshotMaxBytes.
const maxFetchBytes = 8 << 20

// Backoff after a failed round. defaultBackoff is Kafka's controller.quorum.retry.backoff.ms.
const (
	defaultBackoff = 20 * time.Millisecond
	maxBackoff     = 500 * time.Millisecond
)

// warnAfter is how long fetches fail before one warning is logged. An election takes less: about two
// seconds between distant voters, also when they found the cluster.
const warnAfter = 4 * time.Second

// Follower fetches the metadata log.
type Follower struct {
	cfg  Config
	log  zerolog.Logger
	seek []string // addresses at which to look for the leader
	turn int      // index into seek

	// Owned by Run's goroutine.
	conn       Conn
	connAddr   string
	failedAddr string     // address of the last connection that failed
	failing    bool       // the last round failed, and was logged
	saved      leadership // last passed to Config.Learned
	// checked is the epoch in which the leader on conn was compared with History, or noEpoch.
	checked                   protocol.ControllerEpoch
	deposedSince, deposedLast time.Time // see checkEpoch

	verified chan struct{} // closed when the first leader has passed that check

	mu      sync.Mutex
	epoch   protocol.ControllerEpoch
	leader  protocol.NodeID
	addrs   map[protocol.NodeID]string // Config.Voters, and the addresses from responses
	changed wait.Broadcast             // notified when leader changes
}

const noEpoch protocol.ControllerEpoch = -1

type leadership struct {
	leader protocol.NodeID
	epoch  protocol.ControllerEpoch
}

// New returns a follower. It does nothing before Run.
func New(cfg Config, log zerolog.Logger) *Follower {
	if cfg.MaxWait == 0 {
		cfg.MaxWait = 500 * time.Millisecond
	}
	if cfg.RequestTimeout == 0 {
		cfg.RequestTimeout = 2 * time.Second
	}
	cfg.RetryBackoff = cmp.Or(cfg.RetryBackoff, defaultBackoff)
	cfg.FetchMaxBytes, cfg.SnapshotMaxBytes = cmp.Or(cfg.FetchMaxBytes, maxFetchBytes), cmp.Or(cfg.SnapshotMaxBytes, maxFetchBytes)
	f := &Follower{
		cfg: cfg, log: log.With().Str("component", "follower").Logger(),
		epoch: cfg.Epoch, leader: protocol.NoNode,
		addrs: make(map[protocol.NodeID]string), checked: noEpoch, verified: make(chan struct{}),
	}
	maps.Copy(f.addrs, cfg.Voters)
	for _, id := range slices.Sorted(maps.Keys(cfg.Voters)) {
		f.seek = append(f.seek, cfg.Voters[id])
	}
	f.seek = append(f.seek, cfg.Bootstrap...)
	// Spread the nodes' first requests over the controllers.
	if len(f.seek) > 0 {
		f.turn = int(cfg.NodeID) % len(f.seek)
	}
	_, logEpoch := cfg.Replica.End()
	f.epoch = max(f.epoch, protocol.ControllerEpoch(logEpoch))
	return f
}

// Leadership is like Leader, but also returns the newest epoch.
func (f *Follower) Leadership() (protocol.NodeID, protocol.ControllerEpoch, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.leader, f.epoch, f.changed.Changed()
}

// Leader returns the active controller, or NoNode if it is unknown, and a channel that is closed at
// the next change.
func (f *Follower) Leader() (protocol.NodeID, <-chan struct{}) {
	if f.unverified() {
		return protocol.NoNode, f.verified
	}
	leader, _, changed := f.Leadership()
	return leader, changed
}

// Address returns a controller's HOST:PORT.
func (f *Follower) Address(id protocol.NodeID) (string, bool) {
	f.mu.Lock()
	addr, ok := f.addrs[id]
	f.mu.Unlock()
	if !ok && f.cfg.Known != nil {
		addr, ok = f.cfg.Known()[id]
	}
	return addr, ok
}

// Controllers returns the controllers whose address is known. One of them may already be the leader
// while Run is still processing the last response.
func (f *Follower) Controllers() []protocol.NodeID {
	if f.unverified() {
		return nil
	}
	f.mu.Lock()
	ids := slices.Collect(maps.Keys(f.addrs))
	f.mu.Unlock()
	if f.cfg.Known != nil {
		for id := range f.cfg.Known() {
			if !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		}
	}
	return ids
}

// errTryAgain is the error of a round that should be retried.
type errTryAgain struct{ error }

func tryAgain(format string, args ...any) error { return errTryAgain{fmt.Errorf(format, args...)} }

func (e errTryAgain) Unwrap() error { return e.error }

// errNewLeader is the result of a round that discovered another leader, which the next round
// fetches from.
var errNewLeader error = errTryAgain{errors.New("the leader has changed")}

// Run follows the log until ctx is done.
func (f *Follower) Run(ctx context.Context) error {
	defer f.disconnect()
	backoff := wait.NewBackoff(f.cfg.RetryBackoff, max(maxBackoff, f.cfg.RetryBackoff))
	var failingSince time.Time
	for {
		if f.cfg.Due != nil {
			f.cfg.Due(ctx, func() { // an idle follower must not report a leader
				f.lost()
				backoff.Reset()
				f.failing, failingSince = false, time.Time{}
				f.cfg.Tasks.Report(fetchTask, nil)
			})
		}
		err := f.round(ctx)
		var again errTryAgain
		switch {
		case ctx.Err() != nil:
			return nil
		case err == nil:
			if f.failing {
				f.log.Info().Msg("fetching metadata again")
			}
			backoff.Reset()
			f.failing, failingSince = false, time.Time{}
			f.cfg.Tasks.Report(fetchTask, nil)
			continue
		case errors.Is(err, errNewLeader):
			continue // keep the backoff: all controllers may name a deposed leader
		case !errors.As(err, &again):
			return err
		}
		f.cfg.Tasks.Report(fetchTask, err)
		if failingSince.IsZero() {
			failingSince = time.Now()
		}
		if !f.failing && time.Since(failingSince) >= warnAfter {
			f.failing = true
			f.log.Warn().Err(err).Msg("failed to fetch metadata; retrying")
		}
		if f.cfg.Retrying != nil {
			f.cfg.Retrying()
		}
		if !backoff.Sleep(ctx) {
			return nil
		}
	}
}

var fetchTask = failure.Task{
	Work:     "fetch the metadata log",
	Step:     "check that a controller is active, that the node reaches it, and that the node's principal has ClusterAction",
	Patience: time.Minute,
}

// round sends one fetch and handles the response.
func (f *Follower) round(ctx context.Context) error {
	node, addr := f.target()
	if err := f.connect(ctx, node, addr); err != nil {
		f.lost()
		return tryAgain("connect to controller %s: %w", addr, err)
	}
	req, sent := f.request()
	witness, err := f.witness(req, sent.epoch)
	if err != nil {
		return err
	}
	response, err := f.send(ctx, req, f.cfg.MaxWait+f.cfg.RequestTimeout)
	if err != nil {
		f.lost()
		return tryAgain("fetch from controller %s: %w", addr, err)
	}
	resp, ok := response.(*kmsg.FetchResponse)
	if !ok {
		f.lost()
		return tryAgain("controller %s responded to a fetch with %T", addr, response)
	}
	if code := protocol.Error(resp.ErrorCode); code != protocol.None {
		f.lost()
		return tryAgain("fetch from controller %s, as node %d of cluster %s: %w", addr, f.cfg.NodeID, f.cfg.ClusterID, code)
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 || resp.Topics[0].Partitions[0].Partition != 0 {
		f.lost()
		return tryAgain("the response of controller %s is not for the metadata log", addr)
	}
	p := &resp.Topics[0].Partitions[0]
	if err := f.checkEpoch(witness, p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch); err != nil {
		return err
	}
	endpoints := make(map[protocol.NodeID]string)
	for _, b := range resp.Brokers {
		endpoints[protocol.NodeID(b.NodeID)] = protocol.JoinAddress(b.Host, b.Port)
	}
	follow, err := f.handleLeader(protocol.Error(p.ErrorCode), p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch, endpoints)
	if err != nil {
		return err
	}
	if !follow {
		return errNewLeader
	}
	if witness != nil {
		return f.compare(witness, sent.epoch, p)
	}
	if err := f.handleResponse(ctx, sent, p); err != nil || p.DivergingEpoch.Epoch >= 0 {
		return err
	}
	return f.trust(sent.epoch)
}

// position is this node's state when it sent a fetch.
type position struct {
	offset    int64
	lastEpoch protocol.LeaderEpoch     // of the record before offset
	epoch     protocol.ControllerEpoch // the leader epoch
}

func (f *Follower) request() (*kmsg.FetchRequest, position) {
	f.mu.Lock()
	sent := position{epoch: f.epoch}
	f.mu.Unlock()
	req := kmsg.NewPtrFetchRequest()
	req.ClusterID = &f.cfg.ClusterID
	req.ReplicaID, req.ReplicaState.ID = int32(f.cfg.NodeID), int32(f.cfg.NodeID)
	req.MaxWaitMillis, req.MaxBytes = int32(f.cfg.MaxWait.Milliseconds()), f.cfg.FetchMaxBytes
	req.SessionEpoch = -1
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic, topic.TopicID = protocol.MetadataTopic, protocol.MetadataTopicID
	p := kmsg.NewFetchRequestTopicPartition()
	sent.offset, sent.lastEpoch = f.cfg.Replica.End()
	sent.epoch = max(sent.epoch, protocol.ControllerEpoch(sent.lastEpoch)) // Raft may have appended a later epoch
	p.CurrentLeaderEpoch, p.FetchOffset, p.LastFetchedEpoch = int32(sent.epoch), sent.offset, int32(sent.lastEpoch)
	p.PartitionMaxBytes = f.cfg.FetchMaxBytes
	p.ReplicaDirectoryID = f.cfg.DirectoryID
	p.HighWatermark = f.cfg.Replica.Replayed()
	topic.Partitions = append(topic.Partitions, p)
	req.Topics = append(req.Topics, topic)
	return req, sent
}

// handleResponse truncates, fetches a snapshot or appends, as the leader's response requires.
func (f *Follower) handleResponse(ctx context.Context, sent position, p *kmsg.FetchResponseTopicPartition) error {
	switch {
	case p.DivergingEpoch.Epoch >= 0:
		if end, epoch := f.cfg.Replica.End(); end != sent.offset || epoch != sent.lastEpoch {
			return nil // Raft has changed the log since the request
		}
		return f.cfg.Replica.Truncate(protocol.LeaderEpoch(p.DivergingEpoch.Epoch), p.DivergingEpoch.EndOffset)
	case p.SnapshotID.EndOffset >= 0 && p.SnapshotID.Epoch >= 0:
		id := snapshot.ID{Offset: p.SnapshotID.EndOffset, Epoch: protocol.ControllerEpoch(p.SnapshotID.Epoch)}
		return f.fetchSnapshot(ctx, sent.epoch, id)
	}
	batches, err := whole(p.RecordBatches, sent.offset)
	if err != nil {
		f.lost()
		return tryAgain("the leader's response at offset %d: %w", sent.offset, err)
	}
	if len(batches) > 0 {
		if err := f.cfg.Replica.Append(batches); err != nil {
			return err
		}
	}
	return f.cfg.Replica.Advance(p.HighWatermark)
}
