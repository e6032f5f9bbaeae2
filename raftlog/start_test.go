package raftlog

import (
	"bytes"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/logfile/quorumstate"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// listed is a SnapshotStore that holds only metadata.
type listed []SnapshotMeta

func (l listed) Create(SnapshotMeta) (SnapshotSink, error) { return nowhere{}, nil }
func (l listed) List() ([]SnapshotMeta, error)             { return l, nil }
func (l listed) Open(string) (SnapshotMeta, io.ReadCloser, error) {
	return SnapshotMeta{}, nil, os.ErrNotExist
}

// nowhere is a sink that discards, and an empty snapshot.
type nowhere struct{ SnapshotSink }

func (nowhere) Close() error                     { return nil }
func (nowhere) WriteTo(io.Writer) (int64, error) { return 0, nil }
func (nowhere) Release()                         {}

// inheriting gives a lone voter an inherited state.
func inheriting(c *Config) {
	c.Voters = c.Voters[:1]
	c.Inherited = func() (Snapshot, error) { return nowhere{}, nil }
}

func bootConfig(dir string) Config {
	return Config{
		FS: vfs.OS(), Dir: dir, NodeID: 1, DirectoryID: protocol.UUID{1}, ClusterID: "c",
		Voters: []Voter{{ID: 1}, {ID: 2, Endpoint: "h:1"}},
	}
}

// boot runs bootstrap over a database.
func boot(t *testing.T, cfg Config, db Store, snaps listed) (*stableStore, error) {
	t.Helper()
	logs := newLogStore(db, time.Second, newFailure())
	stable, err := openStableStore(logs)
	if err != nil {
		t.Fatal(err)
	}
	return stable, bootstrap(&cfg, logs, stable, &snapshotStore{store: snaps})
}

func TestBootstrap(t *testing.T) {
	db, cfg := newFakeDB(), bootConfig(t.TempDir())
	for range 2 { // the second changes nothing
		stable, err := boot(t, cfg, db, nil)
		if err != nil {
			t.Fatal(err)
		}
		if term, _ := stable.current(); term != 1 {
			t.Errorf("term %d", term)
		}
	}
	if len(db.writes) != 2 { // and the entry
		t.Errorf("writes %v", db.writes)
	}
	var entry raft.Log
	if err := db.GetLog(1, &entry); err != nil || entry.Term != 1 || entry.Type != raft.LogConfiguration {
		t.Fatalf("first entry %+v, %v", entry, err)
	}
	if len(entry.Extensions) == 0 {
		t.Error("the first entry has no checksum")
	}
	got := raft.DecodeConfiguration(entry.Data).Servers
	if len(got) != 2 || got[1] != (raft.Server{Suffrage: raft.Voter, ID: "2", Address: "2"}) {
		t.Errorf("members %+v", got)
	}
}

// TestBootstrapAfterCrash crashes after each write of a bootstrap.
func TestBootstrapAfterCrash(t *testing.T) {
	for n := range 3 {
		db, cfg := newFakeDB(), bootConfig(t.TempDir())
		stop := &stopAfter{fakeDB: db, n: n}
		if _, err := boot(t, cfg, stop, nil); err == nil {
			t.Fatal("was not stopped")
		}
		stable, err := boot(t, cfg, db, nil)
		if err != nil {
			t.Fatalf("after %d writes: %v", n, err)
		}
		term, _ := stable.current()
		if last, _ := db.LastIndex(); last != 1 || term != 1 {
			t.Errorf("after %d writes: last index %d, term %d", n, last, term)
		}
	}
}

// stopAfter lets n writes through.
type stopAfter struct {
	*fakeDB
	n int
}

func (s *stopAfter) count() error {
	if s.n--; s.n < 0 {
		return io.ErrClosedPipe
	}
	return nil
}

func (s *stopAfter) Set(k, v []byte) error {
	if err := s.count(); err != nil {
		return err
	}
	return s.fakeDB.Set(k, v)
}

func (s *stopAfter) SetUint64(k []byte, v uint64) error {
	if err := s.count(); err != nil {
		return err
	}
	return s.fakeDB.SetUint64(k, v)
}

func (s *stopAfter) StoreLog(l *raft.Log) error {
	if err := s.count(); err != nil {
		return err
	}
	return s.fakeDB.StoreLog(l)
}

func TestBootstrapRefuses(t *testing.T) {
	snap := listed{{ID: "s", Index: 9, Term: 2}}
	for _, tt := range []struct {
		name   string
		change func(cfg *Config)
		epoch  protocol.ControllerEpoch // in quorum-state; 0 = no file
		fresh  bool
		snaps  listed
		want   string // "" if bootstrap succeeds
		term   uint64
	}{
		{name: "as it was", epoch: 1, term: 1},
		{name: "another node", change: func(c *Config) { c.NodeID = 2 }, want: "belongs to node 1"},
		{name: "another directory", change: func(c *Config) { c.DirectoryID[1] = 1 }, want: "belongs to node 1"},
		{name: "another cluster", change: func(c *Config) { c.ClusterID = "d" }, want: "cluster c"},
		{name: "an old copy", epoch: 2, want: "its votes are lost"},
		{name: "a lost store", fresh: true, epoch: 1, term: 1},
		{name: "a lost store of a used directory", fresh: true, epoch: 5, want: "its votes are lost"},
		{name: "a directory taken over from Kafka", fresh: true, epoch: 5, change: func(c *Config) { c.SeedEpoch = 5 }, term: 5},
		{name: "a lost store beside snapshots", fresh: true, snaps: snap, want: "its votes are lost"},
		{name: "a directory that Kafka has left", fresh: true, epoch: 5, change: inheriting, term: 5},
		{name: "a lost store of a lone voter", fresh: true, epoch: 5, change: func(c *Config) {
			inheriting(c)
			if err := createMark(c.FS, c.Dir, sidefile.RaftMark); err != nil {
				t.Fatal(err)
			}
		}, want: "raft.db is gone"},
		{name: "the same after a crash in between", fresh: true, epoch: 5, snaps: listed{{ID: "s", Index: 1, Term: 1}}, change: inheriting, term: 5},
		{name: "a lost store beside snapshots of what Kafka has left", fresh: true, epoch: 5, snaps: snap, change: inheriting, want: "its votes are lost"},
		{name: "nothing is left", fresh: true, epoch: 5, change: func(c *Config) { c.Inherited = func() (Snapshot, error) { return nil, nil } }, want: "its votes are lost"},
		{name: "a new directory with a seed", fresh: true, change: func(c *Config) { c.SeedEpoch = 8 }, term: 8},
	} {
		t.Run(tt.name, func(t *testing.T) {
			db, cfg := newFakeDB(), bootConfig(t.TempDir())
			if !tt.fresh {
				if _, err := boot(t, cfg, db, nil); err != nil {
					t.Fatal(err)
				}
			}
			if tt.epoch > 0 {
				if err := newQuorumState(1, tt.epoch, cfg.Voters).Write(cfg.FS, cfg.Dir); err != nil {
					t.Fatal(err)
				}
			}
			if tt.change != nil {
				tt.change(&cfg)
			}
			stable, err := boot(t, cfg, db, tt.snaps)
			if tt.want != "" {
				if err == nil || !strings.Contains(err.Error(), tt.want) {
					t.Errorf("got %v, want %q", err, tt.want)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if term, _ := stable.current(); term != tt.term {
				t.Errorf("term %d, want %d", term, tt.term)
			}
		})
	}
}

func TestRepair(t *testing.T) {
	for _, tt := range []struct {
		name        string
		first, last uint64
		term        uint64 // of all entries
		snaps       listed
		repaired    bool
		want        uint64 // last index afterwards
		broken      string
	}{
		{name: "empty"},
		{name: "no snapshot", first: 1, last: 10, term: 1, want: 10},
		{name: "agrees", first: 1, last: 50, term: 3, snaps: listed{{Index: 40, Term: 3}}, want: 50},
		{name: "differs", first: 1, last: 50, term: 2, snaps: listed{{Index: 40, Term: 3}}, repaired: true},
		{name: "only the newest counts", first: 1, last: 50, term: 2, snaps: listed{{Index: 40, Term: 2}, {Index: 30, Term: 1}}, want: 50},
		{name: "behind", first: 1, last: 30, term: 2, snaps: listed{{Index: 40, Term: 3}}, repaired: true},
		{name: "follows", first: 41, last: 50, term: 3, snaps: listed{{Index: 40, Term: 3}}, want: 50},
		{name: "does not follow", first: 42, last: 50, term: 3, snaps: listed{{Index: 40, Term: 3}}, want: 50, broken: "entry 41"},
		{name: "a lost snapshot", first: 41, last: 50, term: 3, want: 50, broken: "entry 1,"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			db := newFakeDB()
			for i := tt.first; i <= tt.last && i > 0; i++ {
				if err := db.StoreLog(&raft.Log{Index: i, Term: tt.term}); err != nil {
					t.Fatal(err)
				}
			}
			db.writes = nil
			logs, snaps := newLogStore(db, time.Second, newFailure()), &snapshotStore{store: tt.snaps}
			repaired, err := repairLog(logs, snaps)
			last, _ := db.LastIndex()
			if err != nil || repaired != tt.repaired || last != tt.want {
				t.Errorf("repaired %t, last %d, %v", repaired, last, err)
			}
			err = checkConnected(logs, snaps)
			if (err == nil) != (tt.broken == "") || (err != nil && !strings.Contains(err.Error(), tt.broken)) {
				t.Errorf("connected: %v, want %q", err, tt.broken)
			}
		})
	}
}

func TestConfig(t *testing.T) {
	good := func() Config {
		c := bootConfig("")
		c.StateMachine, c.Snapshots = struct{ StateMachine }{}, listed{}
		c.FirstEntry = func(protocol.ControllerEpoch) []byte { return nil }
		c.setDefaults()
		return c
	}
	for _, tt := range []struct {
		want   string
		change func(*Config)
	}{
		{"", func(*Config) {}},
		{"are needed", func(c *Config) { c.FirstEntry = nil }},
		{"not among the voters", func(c *Config) { c.Voters = c.Voters[1:] }},
		{"named twice", func(c *Config) { c.Voters = append(c.Voters, c.Voters[0]) }},
		{"no endpoint", func(c *Config) { c.Voters[1].Endpoint = "" }},
		{"negative", func(c *Config) { c.Voters[1].ID = -1 }},
		{"no directory id", func(c *Config) { c.DirectoryID = protocol.ZeroUUID }},
		{"all voters have directory ids or none", func(c *Config) { c.Voters[1].DirectoryID = protocol.UUID{1} }},
		{"there are no voters", func(c *Config) { c.Voters = nil }},
		{"", func(c *Config) { c.Voters, c.LogVoters = nil, func() []Voter { return nil } }},
		{"255", func(c *Config) { c.ClusterID = strings.Repeat("x", 256) }},
	} {
		c := good()
		tt.change(&c)
		err := c.validate()
		if (err == nil) != (tt.want == "") || (err != nil && !strings.Contains(err.Error(), tt.want)) {
			t.Errorf("got %v, want %q", err, tt.want)
		}
	}
	c := good()
	c.FetchTimeout, c.ElectionTimeout = 2*time.Second, time.Second
	lib := c.library(serverID(c.NodeID), nil)
	if err := raft.ValidateConfig(lib); err != nil {
		t.Error(err)
	}
	if lib.HeartbeatTimeout != time.Second || lib.LeaderLeaseTimeout != time.Second || lib.MaxAppendEntries != 16 ||
		lib.TrailingLogs < 10240 || lib.PreVoteDisabled || lib.RestoreCommittedLogs || lib.BatchApplyCh {
		t.Errorf("%+v", lib)
	}
}

func TestLogLevels(t *testing.T) {
	var out bytes.Buffer
	l := newRaftLogger(zerolog.New(&out).Level(zerolog.InfoLevel)).Named("net").With("peer", 2)
	if l.IsInfo() || l.IsDebug() || !l.IsWarn() || !l.IsError() || l.GetLevel() != hclog.Warn {
		t.Error("levels are not one lower")
	}
	l.Info("entering follower state")
	l.Warn("heartbeat timeout reached", "last-leader-addr", raft.ServerAddress("1"), "took", hclog.Fmt("%d ms", 7))
	l.Error("failed to get log", "error", io.EOF, "odd")
	// Messages about an unreachable peer appear only at the debug level.
	for _, l := range []hclog.Logger{l, newRaftLogger(zerolog.New(&out).Level(zerolog.DebugLevel))} {
		l.Error("failed to heartbeat to", "error", io.EOF)
		l.Warn("failed to contact", "time", time.Second)
	}
	want := `{"level":"info","source":"net","peer":"2","last-leader-addr":"1","took":"7 ms","message":"heartbeat timeout reached"}
{"level":"warn","source":"net","peer":"2","error":"EOF","message":"failed to get log"}
{"level":"debug","error":"EOF","message":"failed to send a heartbeat to a Raft peer"}
{"level":"debug","duration":"1s","message":"a Raft peer is not responding"}
`
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", out.String(), want)
	}
}

func TestOnlyASnapshotThatCannotBeWrittenIsAWarning(t *testing.T) {
	for err, isWarning := range map[error]bool{
		errors.New("failed to start snapshot: snapshot: a metadata transaction is open"):                 false,
		errors.New("cannot take snapshot now, wait until the configuration entry at 7 has been applied"): false,
		raft.ErrRaftShutdown: false,
		errors.New("failed to persist snapshot: no space left on device"): true,
	} {
		var out bytes.Buffer
		newRaftLogger(zerolog.New(&out).Level(zerolog.WarnLevel)).Error("failed to take snapshot", "error", err)
		if (out.Len() > 0) != isWarning {
			t.Errorf("%v: the warnings are %q", err, out.String())
		}
	}
}

func TestLeadershipState(t *testing.T) {
	o := newLeadershipState()
	_, changed := o.current()
	o.notify(true)
	_, seq := o.lastNotification()
	select {
	case <-changed:
		t.Error("leadership was published before it was acquired")
	default:
	}
	if !o.acquire(seq, Leadership{Leading: true, Epoch: 3, Leader: 1}) || !o.leadsIn(3) || o.leadsIn(4) {
		t.Error("leadership was not acquired")
	}
	<-changed
	o.follow(2, 3)
	if !o.leadsIn(3) {
		t.Error("a leader came to follow")
	}
	o.notify(false)
	if o.leadsIn(3) {
		t.Error("the loss was not published at once")
	}
	// The leadership is lost and regained between two reads.
	o.notify(true)
	if o.acquire(seq, Leadership{Leading: true, Epoch: 3, Leader: 1}) {
		t.Error("leadership was acquired after a stale notification")
	}
	// The library blocks on each notification, so notify must not depend on readers.
	for i := range 1000 {
		o.notify(i%2 == 0)
	}
	if leading, n := o.lastNotification(); leading || n != seq+1002 {
		t.Errorf("leading %t, word %d", leading, n)
	}
}

// A dynamic quorum writes version 1 of quorum-state. A voter with this node's ID must have this
// node's directory.
func TestDynamicQuorum(t *testing.T) {
	dir := t.TempDir()
	own := Voter{ID: 1, DirectoryID: protocol.NewUUID()}
	if err := newQuorumState(1, 3, []Voter{own}).Write(vfs.OS(), dir); err != nil {
		t.Fatal(err)
	}
	raw, err := os.ReadFile(sidefile.QuorumState.Path(dir))
	if want := `{"leaderId":1,"leaderEpoch":3,"votedId":-1,"votedDirectoryId":"AAAAAAAAAAAAAAAAAAAAAA","data_version":1}`; err != nil || string(raw) != want {
		t.Errorf("%s %v, want %s", raw, err, want)
	}
	if qs, ok, err := quorumstate.Read(vfs.OS(), dir); err != nil || !ok || qs.LeaderEpoch != 3 {
		t.Errorf("read back: %+v %v %v", qs, ok, err)
	}
	cfg := Config{
		NodeID: 1, DirectoryID: protocol.NewUUID(), Voters: []Voter{own},
		StateMachine: noMachine{}, Snapshots: listed{}, FirstEntry: func(protocol.ControllerEpoch) []byte { return nil },
	}
	if err := cfg.validate(); err == nil || !strings.Contains(err.Error(), "another directory") {
		t.Errorf("another directory's voter: %v", err)
	}
}

type noMachine struct{ StateMachine }
