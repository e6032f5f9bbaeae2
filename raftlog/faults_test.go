package raftlog_test

import (
	"bytes"
	"context"
	"encoding/json"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
)

func quiet(cfg *raftlog.Config) { cfg.Logger = cfg.Logger.Level(zerolog.ErrorLevel) }

// span returns the entries from first to last, all with the same term and text.
func span(first, last, term uint64, text string) (entries []*raftlog.RaftLog) {
	for i := first; i <= last; i++ {
		entries = append(entries, &raftlog.RaftLog{Index: i, Term: term, Data: entry(protocol.ControllerEpoch(term), text)})
	}
	return entries
}

// prefill gives node i a log. One that starts at index 2 gets the membership before it.
func (c *cluster) prefill(i int, term uint64, spans ...[]*raftlog.RaftLog) {
	c.t.Helper()
	cfg, entries := c.nodes[i].cfg, slices.Concat(spans...)
	if entries[0].Index == 2 {
		entries = slices.Insert(entries, 0, &raftlog.RaftLog{Index: 1, Term: 1, Type: raftlog.LogMembership, Data: raftlog.Members(cfg)})
	}
	if err := raftlog.Prefill(cfg, term, entries); err != nil {
		c.t.Fatal(err)
	}
}

// giveSnapshot gives node i a snapshot of term 3, enlarged by padding bytes.
func (c *cluster) giveSnapshot(i int, index uint64, padding int) {
	raw, _ := json.Marshal(machineState{Next: int64(index) - 1})
	raw = append(raw, bytes.Repeat([]byte{' '}, padding)...)
	c.nodes[i].snaps.all = []snapshot{{raw: raw, meta: raftlog.SnapshotMeta{
		ID: "given", Index: index, Term: 3, Configuration: raftlog.Members(c.nodes[i].cfg), ConfigurationIndex: 1, Size: int64(len(raw)),
	}}}
}

// Node 2 has an uncommitted entry below a snapshot, and then leads node 3, whose log
// ends 16 entries before it.
func TestUncommittedEntryBelowSnapshotIsNeverApplied(t *testing.T) {
	stale := slices.Concat(span(2, 100, 2, "x"), span(101, 101, 2, "uncommitted"))
	for name, prepare := range map[string]func(*cluster){
		"installed while running": func(c *cluster) {
			c.prefill(0, 3, span(20001, 20010, 3, "x"))
			c.giveSnapshot(0, 20000, 0)
			c.prefill(1, 2, stale)
			c.start(0)
			c.start(1)
			c.agree(c.propose("a", 0, 1), 0, 1)
			c.crash(0)
		},
		"crash after the installation": func(c *cluster) {
			c.prefill(1, 3, stale)
			c.giveSnapshot(1, 20000, 0)
			c.start(1)
		},
		"gap below a later snapshot": func(c *cluster) {
			c.prefill(1, 3, stale, span(20001, 20010, 3, "x"))
			c.giveSnapshot(1, 20005, 0)
			c.start(1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, quiet)
			prepare(c)
			c.prefill(2, 2, span(2, 85, 2, "x"))
			// The stale entry must be gone whether or not this run's timing would send it.
			if c.nodes[1].engine.Load().Holds(101) {
				t.Error("node 2 kept an uncommitted entry below its snapshot")
			}
			c.start(2)
			c.agree(c.propose("b", 1, 2), 1, 2)
			if slices.Contains(c.nodes[2].m.texts(), "uncommitted") {
				t.Error("node 3 applied an uncommitted entry")
			}
		})
	}
}

func TestFollowerReplacesTheFirstEntryAfterItsSnapshot(t *testing.T) {
	t.Parallel()
	c := newCluster(t, quiet)
	c.prefill(0, 4, span(41, 45, 4, "x"))
	c.prefill(1, 3, span(41, 42, 3, "uncommitted"))
	for i := range 2 {
		c.giveSnapshot(i, 40, 0)
		c.start(i)
	}
	c.agree(c.propose("a", 0, 1), 0, 1)
}

// shapedConn calls before ahead of each piece that it writes, with the bytes sent so far.
type shapedConn struct {
	net.Conn
	sent   int
	before func(sent, piece int)
}

func (c *shapedConn) Write(p []byte) (int, error) {
	start := c.sent
	for piece := range slices.Chunk(p, 32<<10) {
		c.before(c.sent, len(piece))
		n, err := c.Conn.Write(piece)
		if c.sent += n; err != nil {
			return c.sent - start, err
		}
	}
	return len(p), nil
}

// shape applies before to all connections that node i opens.
func (c *cluster) shape(i int, before func(sent, piece int)) {
	c.nodes[i].cfg.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		return &shapedConn{Conn: conn, before: before}, err
	}
}

func TestVoterVotesAfterSnapshotTransferStalls(t *testing.T) {
	t.Parallel()
	c := newCluster(t, quiet)
	for i := range 2 {
		c.prefill(i, 3, span(41, 45, 3, "x"))
		c.giveSnapshot(i, 40, 2<<20)
	}
	// Node 1 freezes in the middle of the transfer, with its connections open.
	frozen := make(chan struct{})
	freeze := sync.OnceFunc(func() { c.nodes[0].engine.Store(nil); close(frozen) })
	c.shape(0, func(sent, _ int) {
		if sent > 500<<10 {
			freeze()
		}
		select {
		case <-frozen:
			<-t.Context().Done()
		default:
		}
	})
	c.start(0)
	c.start(2)
	select {
	case <-frozen:
	case <-within(t).Done():
		t.Fatal("no snapshot was sent")
	}
	c.start(1)
	c.agree(c.propose("a", 1, 2), 1, 2)
}

func TestVoterCatchesUpOverSlowLink(t *testing.T) {
	t.Parallel()
	c := newCluster(t, quiet)
	c.prefill(0, 2, span(2, 2, 2, strings.Repeat("x", 1<<20)), span(3, 10, 2, strings.Repeat("x", 64<<10)))
	const bytesPerSecond = 400 << 10
	c.shape(0, func(_, piece int) { time.Sleep(time.Duration(piece) * time.Second / bytesPerSecond) })
	c.start(0)
	c.start(1)
	c.agree(c.propose("a", 0, 1), 0, 1)
}

// rottingStore damages the entry with the text "victim" on every read once rotten is set.
type rottingStore struct {
	raftlog.Store
	rotten atomic.Bool
	damage func(*raftlog.RaftLog)
}

func (s *rottingStore) GetLog(index uint64, l *raftlog.RaftLog) error {
	err := s.Store.GetLog(index, l)
	if s.rotten.Load() && bytes.HasSuffix(l.Data, []byte("victim")) {
		s.damage(l)
	}
	return err
}

func TestLeaderWithCorruptEntryStopsAndOthersContinue(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(*raftlog.RaftLog){
		"value": func(l *raftlog.RaftLog) { l.Data[9] ^= 1 },
		"term":  func(l *raftlog.RaftLog) { l.Term ^= 1 },
		"type":  func(l *raftlog.RaftLog) { l.Type ^= 1 },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, quiet)
			var stores [2]rottingStore
			for i, n := range c.nodes[:2] {
				n.m = newMachine()
				n.cfg.StateMachine, n.cfg.Snapshots = n.m, n.snaps
				e, err := raftlog.OpenWith(n.cfg, func(db raftlog.Store) raftlog.Store {
					stores[i].Store, stores[i].damage = db, damage
					return &stores[i]
				})
				if err != nil {
					t.Fatal(err)
				}
				c.serve(i, e)
			}
			c.propose("victim", 0, 1)
			lead := c.propose("later", 0, 1)
			c.agree(lead, 0, 1)
			stores[lead].rotten.Store(true)
			c.start(2)
			select {
			case err := <-c.nodes[lead].run.done:
				if err == nil || !strings.Contains(err.Error(), "corrupt") {
					t.Fatalf("the leader stopped with %v", err)
				}
			case <-within(t).Done():
				t.Fatal("the leader with the corrupt entry keeps running")
			}
			c.agree(c.propose("a", 1-lead, 2), 1-lead, 2)
		})
	}
}
