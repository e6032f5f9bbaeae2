package raftlog_test

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/controller"
	"github.com/klamm/klamm/controller/decide"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/replay"
	metasnapshot "github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// controllers is a dynamic quorum of real controllers. Each node takes the voters from its own
// metadata log, so they learn of a change at different times.
type controllers struct {
	t       *testing.T
	nodes   []*controllerNode
	initial []record.Voter
	// stored, if set, is called after a node has stored an entry that changes the voters or Raft's
	// members. An error is that of the node's disk.
	stored atomic.Pointer[func(n *controllerNode, index uint64) error]
}

// controllerNode is a directory and its port, which outlive a process.
type controllerNode struct {
	member
	voter   record.Voter
	dir     string
	founder bool
	process atomic.Pointer[process] // nil while the node is stopped
}

type process struct {
	engine     *raftlog.Engine
	controller *controller.Controller
	replayer   *replay.Replayer
	ended      chan struct{} // closed once its files are
}

var errKilled = errors.New("killed")

// newControllers starts a quorum with the given node IDs, of which the first voters found it.
func newControllers(t *testing.T, voters int, ids ...protocol.NodeID) *controllers {
	c := &controllers{t: t}
	for i, id := range ids {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		must(t, err)
		t.Cleanup(func() { _ = ln.Close() })
		at := record.VoterEndpoint{Name: "CONTROLLER", Host: "127.0.0.1", Port: uint16(ln.Addr().(*net.TCPAddr).Port)}
		n := &controllerNode{
			dir: t.TempDir(), founder: i < voters,
			voter: record.Voter{ID: id, DirectoryID: protocol.UUID{byte(i + 1), 1}, Endpoints: []record.VoterEndpoint{at}, MaxKRaft: 1},
		}
		go n.listen(ln)
		c.nodes = append(c.nodes, n)
		if n.founder {
			c.initial = append(c.initial, n.voter)
		}
	}
	for _, n := range c.nodes {
		c.start(n)
	}
	t.Cleanup(func() {
		for _, n := range c.nodes {
			n.kill()
		}
	})
	return c
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func raftVoters(voters []record.Voter) (out []raftlog.Voter) {
	for _, v := range voters {
		converted, _ := controller.RaftVoter(v)
		out = append(out, converted)
	}
	return out
}

// start assembles a process as cmd/node does, without the metadata follower.
func (c *controllers) start(n *controllerNode) {
	t, id := c.t, n.voter.ID
	t.Helper()
	logger := zerolog.New(zerolog.NewTestWriter(t)).Level(zerolog.InfoLevel).With().Int32("node", int32(id)).Logger()
	log, err := storage.OpenLog(vfs.OS(), n.dir, storage.LogOptions{Config: storage.DefaultLogConfig(), TopicID: protocol.MetadataTopicID})
	must(t, err)
	p := &process{ended: make(chan struct{})}
	p.replayer, err = replay.New(replay.Config{Log: log, FS: vfs.OS(), Dir: n.dir}, logger)
	must(t, err)
	snapshots, err := metasnapshot.OpenStore(vfs.OS(), n.dir, logger)
	must(t, err)
	cfg := raftlog.Config{
		Dir: n.dir, NodeID: id, DirectoryID: n.voter.DirectoryID, ClusterID: "a-cluster",
		LogVoters: func() []raftlog.Voter {
			switch recorded := p.replayer.Quorum().Voters; {
			case recorded != nil:
				return raftVoters(recorded.Voters)
			case !n.founder:
				return raftVoters(c.initial) // an observer has fetched them
			}
			return nil
		},
		ElectionTimeout: 400 * time.Millisecond, FetchTimeout: 800 * time.Millisecond,
		StateMachine: p.replayer, Snapshots: snapshots, Logger: logger,
		FirstEntry: controller.FirstEntry(id, nil, func() []record.Control {
			if p.replayer.Quorum().Version > 0 {
				return nil
			}
			return []record.Control{&record.KRaftVersion{Version: 1}, &record.Voters{Voters: c.initial}}
		}),
	}
	if n.founder {
		cfg.Voters = raftVoters(c.initial)
	}
	p.engine, err = raftlog.OpenWith(cfg, func(db raftlog.Store) raftlog.Store { return &watchedDisk{db, c, n} })
	must(t, err)
	p.controller = controller.New(controller.Config{
		Env: decide.Env{ClusterID: cfg.ClusterID, NodeID: id, KRaftVersion: 1},
		Voters: &controller.Voters{
			Quorum: p.replayer.Quorum, Members: p.engine, Listener: "CONTROLLER",
			Supports: func(context.Context, string) (int16, int16, error) { return 0, 1, nil },
		},
	}, p.engine, p.replayer, logger)
	p.replayer.Subscribe(p.controller)
	n.engine.Store(p.engine)
	n.process.Store(p)
	go func() {
		defer close(p.ended)
		ctx, cancel := context.WithCancel(context.Background())
		var running sync.WaitGroup
		running.Go(func() { _ = p.controller.Run(ctx) })
		if err := p.engine.Run(ctx); !errors.Is(err, errKilled) {
			t.Errorf("node %d has ended with %v", id, err)
		}
		cancel()
		running.Wait()
		_ = log.Close() // a test that needs the log reads it again
		n.process.Store(nil)
	}()
	p.engine.AwaitRunning(t)
}

// kill stops a node without notifying its peers, if it runs.
func (n *controllerNode) kill() {
	if p := n.process.Load(); p != nil {
		p.engine.Abort(errKilled)
		<-p.ended
	}
}

// watchedDisk calls controllers.stored.
type watchedDisk struct {
	raftlog.Store
	c *controllers
	n *controllerNode
}

func (d *watchedDisk) StoreLogs(logs []*raftlog.RaftLog) error {
	err := d.Store.StoreLogs(logs)
	for _, l := range logs {
		if stored := d.c.stored.Load(); err == nil && stored != nil && changesVoters(l) {
			err = (*stored)(d.n, l.Index)
		}
	}
	return err
}

func changesVoters(l *raftlog.RaftLog) (found bool) {
	if l.Type == raftlog.LogMembership || replay.VerifyEntry(l.Data) != nil {
		return l.Type == raftlog.LogMembership
	}
	_ = record.Each(batch.Batch(l.Data), func(e record.Entry) error { // the batch is intact
		_, found = e.Control.(*record.Voters)
		return nil
	})
	return found
}

// retry calls do with the active controller until it succeeds, as a client does.
func (c *controllers) retry(what string, do func(context.Context, *process) error) {
	c.t.Helper()
	err := errors.New("there is no active controller")
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(5 * time.Millisecond) {
		for _, n := range c.nodes {
			p := n.process.Load()
			if p == nil || !p.engine.Status().Leadership.Leading {
				continue
			}
			ctx, cancel := context.WithTimeout(c.t.Context(), 3*time.Second)
			err = do(ctx, p)
			if cancel(); err == nil {
				return
			}
		}
	}
	c.t.Fatalf("%s: %v", what, err)
}

// add succeeds once n is a voter. Like klamm cluster quorum add, it accepts the result of an earlier attempt.
func (c *controllers) add(n *controllerNode) {
	c.t.Helper()
	c.retry("add a voter", func(ctx context.Context, p *process) error {
		if n.process.Load() == nil {
			return nil // there is nobody to add
		}
		return except(p.controller.AddVoter(ctx, n.voter, "", func() bool { return true }), protocol.ErrDuplicateVoter)
	})
}

func (c *controllers) remove(n *controllerNode) {
	c.t.Helper()
	c.retry("remove a voter", func(ctx context.Context, p *process) error {
		return except(p.controller.RemoveVoter(ctx, n.voter.ID, n.voter.DirectoryID, ""), protocol.ErrVoterNotFound)
	})
}

func except(err, expected error) error {
	if errors.Is(err, expected) {
		return nil
	}
	return err
}

// write commits a record, the quota of a user.
func (c *controllers) write(user string) {
	c.t.Helper()
	req := kmsg.NewPtrAlterClientQuotasRequest()
	req.Entries = []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: &user}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 1}},
	}}
	c.retry("write "+user, func(ctx context.Context, p *process) error {
		deadline, _ := ctx.Deadline()
		_, err := p.controller.AlterClientQuotas(req, "", deadline).Wait(ctx)
		return err
	})
}

// mustAgree waits until Raft's members match these voters, and each of them that runs lists them
// and has the given number of written records.
func (c *controllers) mustAgree(voters []*controllerNode, records int) {
	c.t.Helper()
	c.retry("agree", func(_ context.Context, active *process) error {
		for _, n := range voters {
			p := n.process.Load()
			if p == nil {
				continue
			}
			written := 0
			for rec := range p.replayer.Image().Records() {
				if _, ok := rec.(*record.ClientQuota); ok {
					written++
				}
			}
			isListed := func(v record.Voter, n *controllerNode) bool { return v.DirectoryID == n.voter.DirectoryID }
			if written != records || !slices.EqualFunc(p.replayer.Quorum().Voters.Voters, voters, isListed) {
				return errors.New("a voter has other records or voters")
			}
		}
		if !active.engine.Settled() {
			return errors.New("the members are not the voters")
		}
		return nil
	})
}

// elect makes a voter the active controller.
func (c *controllers) elect(n *controllerNode) {
	c.t.Helper()
	c.retry("elect", func(_ context.Context, active *process) error {
		if active == n.process.Load() {
			return nil
		}
		active.engine.TransferTo(n.voter.ID)
		return errors.New("another node leads")
	})
}
