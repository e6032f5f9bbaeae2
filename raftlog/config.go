package raftlog

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/base/dial"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// Voter is one controller of the quorum.
type Voter struct {
	ID          protocol.NodeID
	DirectoryID protocol.UUID // zero in a static quorum
	Endpoint    string        // host:port of its controller listener
}

// Config configures an Engine. Zero durations and counts take their defaults.
type Config struct {
	// Dir is the metadata log's directory, …/__cluster_metadata-0. It must exist.
	Dir string
	// FS has the small files that Raft keeps in Dir. Nil is the operating system's.
	FS vfs.FS
	// OpenStore opens or creates the Store in Dir. If it is nil, the store is Bolt, which needs the operating system's files.
	OpenStore func() (Store, error)
	// NodeID, DirectoryID and ClusterID are this node's identity, from meta.properties.
	NodeID      protocol.NodeID
	DirectoryID protocol.UUID
	ClusterID   string
	// Voters are the voters of a static quorum, including this node (controller.quorum.voters), or
	// the initial voters of a dynamic quorum, with which the directory was formatted. A node that
	// is not listed waits as an observer until a leader adds it.
	Voters []Voter
	// LogVoters returns the current voters in the metadata log, or none while the quorum is static.
	// The leader makes Raft's membership follow them. It is called often and concurrently. If nil,
	// the quorum stays static.
	LogVoters func() []Voter

	// ElectionTimeout is how long a candidate waits for votes
	// (controller.quorum.election.timeout.ms, 1 s).
	ElectionTimeout time.Duration
	// FetchTimeout is controller.quorum.fetch.timeout.ms (2 s). Without a SilenceTimeout, a
	// follower waits for its leader, and a leader for its followers, for half of it or
	// ElectionTimeout, whichever is less. A follower's fsync and the restore of a snapshot
	// must take less, or a healthy leader is deposed.
	FetchTimeout time.Duration
	// StoreTimeout is how long a write to Raft's store may take before the engine fails (20 s). A
	// leader that the other voters can replace resigns after 4 s (store.go).
	StoreTimeout time.Duration
	// FastFailureDetection replaces a leader as soon as its process is found to be gone
	// (evidence.go), instead of after a timeout.
	FastFailureDetection bool
	// SilenceTimeout, if positive, is how long a majority must have heard from no leader before it
	// elects one (silence.go). It should be below FetchTimeout, which is then the only other
	// timeout: for followers, for candidates, and for a leader without a majority.
	SilenceTimeout time.Duration
	// SnapshotEntries is the number of entries after which a snapshot is taken without a request
	// (4096, or half an hour of an idle cluster's NoOpRecords). A restart replays up to this many.
	// A lower value starts faster and writes more.
	SnapshotEntries uint64
	// TrailingEntries is the number of entries that stay in the log after a snapshot covers them (10240, and
	// at least 18). A restarted follower catches up from them, and a follower that is further behind gets the snapshot.
	TrailingEntries uint64
	// SeedEpoch is the lowest controller epoch of a new log. It is the epoch of the Kafka quorum
	// whose metadata is taken over.
	SeedEpoch protocol.ControllerEpoch

	// Inherited returns the state that a Kafka controller left behind, with which a lone voter's
	// new log begins. The function or its Snapshot is nil if there is no such state.
	Inherited func() (Snapshot, error)
	// Agreed lets several voters begin with Inherited. The caller guarantees that all of them
	// have the same state, Voters and SeedEpoch, and that none votes in the old quorum again.
	Agreed bool

	StateMachine StateMachine
	Snapshots    SnapshotStore
	// FirstEntry returns the first entry of a term that this node leads. The state machine must
	// give it an offset, and not skip it.
	FirstEntry func(protocol.ControllerEpoch) []byte
	// Verify checks the data of a proposed entry that was stored without a checksum, when
	// it is read and when it is received. Nil accepts all.
	Verify func(data []byte) error
	// Dial connects to a voter's endpoint, TLS and login included; plain TCP if nil.
	Dial func(ctx context.Context, endpoint string) (net.Conn, error)
	// Probe checks that an endpoint accepts TCP connections. If nil, Dial is used, and a
	// slow login then counts as not reached.
	Probe  func(ctx context.Context, endpoint string) error
	Logger zerolog.Logger

	commitTimeout time.Duration // the library's CommitTimeout; zero for its default, longer in tests
	rankPause     time.Duration // the constant rankPause; longer in tests
}

// trailingEntries is the default of Config.TrailingEntries.
const trailingEntries = 10240

// minTrailingEntries lets a follower compare an append that the leader repeats, and the two entries before it. The
// library rejects an append whose predecessor it has trimmed, and would get an older snapshot than its own.
const minTrailingEntries = appendEntriesMax + 2

// rpcTimeout bounds a small RPC; progress.go extends it for large ones. After a paused peer
// resumes, its replication goroutine can stay blocked for this long.
const rpcTimeout = 2 * time.Second

// appendEntriesMax bounds the entries in one RPC, because both sides hold them in memory and each
// can be 1 MiB.
const appendEntriesMax = 16

// appendBytesMax bounds the data in one RPC of several entries, and so what is sent
// again after a timeout.
const appendBytesMax = 1 << 20

func (c *Config) setDefaults() {
	def := func(d *time.Duration, v time.Duration) {
		if *d == 0 {
			*d = v
		}
	}
	def(&c.ElectionTimeout, time.Second)
	def(&c.FetchTimeout, 2*time.Second)
	def(&c.StoreTimeout, 20*time.Second)
	if c.SnapshotEntries == 0 {
		c.SnapshotEntries = 4096
	}
	if c.TrailingEntries == 0 {
		c.TrailingEntries = trailingEntries
	}
	c.TrailingEntries = max(c.TrailingEntries, minTrailingEntries)
	if c.rankPause == 0 {
		c.rankPause = rankPause
	}
	if c.FS == nil {
		c.FS = vfs.OS()
	}
	if c.Dial == nil {
		c.Dial = func(ctx context.Context, endpoint string) (net.Conn, error) {
			return new(dial.Dialer).Dial(ctx, endpoint, dial.Options{})
		}
	}
}

func (c *Config) openStore() (Store, error) {
	if c.OpenStore != nil {
		return c.OpenStore()
	}
	db, err := openBolt(c.Dir)
	if err != nil {
		return nil, err
	}
	return &boltStore{db, c.Dir}, nil
}

func (c *Config) validate() error {
	if c.StateMachine == nil || c.Snapshots == nil || c.FirstEntry == nil {
		return errors.New("raftlog: a state machine, a snapshot store and a first entry are needed")
	}
	if c.DirectoryID == protocol.ZeroUUID {
		return errors.New("raftlog: no directory id")
	}
	if len(c.ClusterID) > 255 {
		return fmt.Errorf("raftlog: the cluster id has %d bytes, at most 255 are possible", len(c.ClusterID))
	}
	seen := make(map[protocol.NodeID]bool)
	for _, v := range c.Voters {
		if v.ID < 0 {
			return fmt.Errorf("raftlog: voter id %d is negative", v.ID)
		}
		if seen[v.ID] {
			return fmt.Errorf("raftlog: voter %d is named twice", v.ID)
		}
		seen[v.ID] = true
		if v.Endpoint == "" && v.ID != c.NodeID {
			return fmt.Errorf("raftlog: voter %d has no endpoint", v.ID)
		}
		if (v.DirectoryID == protocol.ZeroUUID) != c.static() {
			return errors.New("raftlog: either all voters have directory ids or none has")
		}
		if v.DirectoryID != protocol.ZeroUUID && v.ID == c.NodeID && v.DirectoryID != c.DirectoryID {
			return fmt.Errorf("raftlog: voter %d has directory %s, and this is %s: the metadata log belongs to another directory", v.ID, v.DirectoryID, c.DirectoryID)
		}
	}
	if c.static() && !seen[c.NodeID] {
		return fmt.Errorf("raftlog: node %d is not among the voters", c.NodeID)
	}
	if len(c.Voters) == 0 && c.LogVoters == nil {
		return errors.New("raftlog: there are no voters")
	}
	return nil
}

// static reports whether the quorum starts as a static one.
func (c *Config) static() bool {
	return len(c.Voters) > 0 && c.Voters[0].DirectoryID == protocol.ZeroUUID
}

// initial reports whether this node is one of the initial voters.
func (c *Config) initial() bool {
	return slices.ContainsFunc(c.Voters, func(v Voter) bool { return v.ID == c.NodeID })
}

// membership returns the voters as a Raft configuration.
func (c *Config) membership() raft.Configuration {
	var out raft.Configuration
	for _, v := range c.Voters {
		id := v.peer().server()
		out.Servers = append(out.Servers, raft.Server{Suffrage: raft.Voter, ID: id, Address: raft.ServerAddress(id)})
	}
	return out
}

// library returns the configuration for hashicorp/raft.
func (c *Config) library(own raft.ServerID, notify chan<- bool) *raft.Config {
	out := raft.DefaultConfig()
	out.LocalID = own
	out.ElectionTimeout = c.ElectionTimeout
	out.HeartbeatTimeout = min(c.FetchTimeout/2, c.ElectionTimeout)
	if c.SilenceTimeout > 0 {
		out.ElectionTimeout, out.HeartbeatTimeout = c.FetchTimeout, c.FetchTimeout
	}
	out.LeaderLeaseTimeout = out.HeartbeatTimeout
	out.MaxAppendEntries = appendEntriesMax
	out.TrailingLogs = c.TrailingEntries
	out.SnapshotThreshold = c.SnapshotEntries
	// Only one entry is in flight, so there is nothing to buffer. Without a buffer, an entry whose
	// enqueue timed out is certainly not appended.
	out.BatchApplyCh = false
	// A removed leader only steps down. The node decides when its process ends.
	out.ShutdownOnRemove = false
	out.NoLegacyTelemetry = true
	if c.commitTimeout > 0 {
		out.CommitTimeout = c.commitTimeout
	}
	out.NotifyCh = notify
	out.Logger = newRaftLogger(c.Logger)
	return out
}
