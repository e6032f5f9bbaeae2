package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/integration/internal/raftstore"
	"github.com/klamm/klamm/integration/internal/simnet"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/internal/node/host"
	quorumrole "github.com/klamm/klamm/internal/node/quorum"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage/vfs"
)

// raftNode is a machine of a raftCluster.
type raftNode struct {
	c    *raftCluster
	id   protocol.NodeID
	host *simnet.Host

	fs *vfs.Mem
	// disks counts how often the node was formatted.
	disks     int
	directory protocol.UUID
	format    formatKind
	// isInService is set while a supervisor restarts the node.
	isInService bool
	life        *raftLife // nil while the node is down
}

// raftLife is one process of a raftNode. It implements host.Listeners.
type raftLife struct {
	noListeners
	n       *raftNode
	process *simnet.Process
	disk    *raftDisk
	stop    context.CancelFunc
	// These are nil until the process has opened them.
	store    *raftstore.Store
	metadata *host.Metadata
	member   quorumrole.Member
}

func newRaftNode(c *raftCluster, id protocol.NodeID) *raftNode {
	name, _ := address(id, protocol.ControllerListener)
	return &raftNode{c: c, id: id, host: c.network.Host(name)}
}

func (n *raftNode) address() string { return hostPort(n.id, protocol.ControllerListener) }

// isAlive is false once the test has ended the process. Its goroutines then stop on a disk and sockets that nobody sees.
func (l *raftLife) isAlive() bool { return l.n.life == l }

func (n *raftNode) start() {
	if n.life != nil || !n.isInService {
		return
	}
	n.c.tracef("node %d starts", n.id)
	ctx, stop := context.WithCancel(context.Background())
	l := &raftLife{n: n, process: n.host.Start(), disk: newRaftDisk(n), stop: stop}
	n.life = l
	n.c.tasks.Go(func() { l.exited(ctx.Err, l.run(ctx)) })
}

// run does what cmd/node does for a quorum member.
func (l *raftLife) run(ctx context.Context) (err error) {
	node, err := l.openHost()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, node.Metadata.Close(), node.Dirs[0].Close()) }()
	l.metadata = node.Metadata
	node.Metadata.Replayer.Subscribe(&raftWatcher{life: l, offset: -1})
	member, err := quorumrole.Open(ctx, node)
	if err != nil {
		return err
	}
	stage := host.NewStage(ctx)
	defer func() { err = errors.Join(err, stage.Stop(), member.Close()) }()
	if err := member.Start(ctx, stage); err != nil {
		return err
	}
	l.member = member
	ctx, cancel := stage.Guard(ctx)
	defer cancel()
	<-ctx.Done()
	return nil
}

func (l *raftLife) openHost() (*host.Node, error) {
	n := l.n
	cfg, err := n.config()
	if err != nil {
		return nil, err
	}
	node, err := openHost(cfg, raftClusterID, l.disk, n.c.log)
	if err != nil {
		return nil, err
	}
	node.Listeners = l
	node.Simulated = host.SimulatedNode{Network: l.process.Dial, OpenRaftStore: l.openStore, TrailingEntries: n.c.mix.trailingEntries}
	return node, nil
}

func (l *raftLife) openStore() (_ raftlog.Store, err error) {
	l.store, err = raftstore.Open(l.disk, sidefile.RaftStore.Path(metadataDir), func(e raftstore.Entry) {
		if l.isAlive() {
			l.n.c.check.stored(l.n, e)
		}
	})
	return l.store, err
}

func (l *raftLife) Listen(_ context.Context, listener config.Listener) (net.Listener, error) {
	return l.process.Listen(listener.Port), nil
}

func (l *raftLife) ServerConfig(listener config.Listener, kind protocol.ListenerKind) server.Config {
	return server.Config{Listener: listener.Name, Kind: kind}
}

// exited checks the reason for the end of a process, and lets the supervisor restart it.
func (l *raftLife) exited(stopped func() error, err error) {
	n := l.n
	if !l.isAlive() {
		return
	}
	n.c.tracef("node %d exits: %v", n.id, err)
	switch {
	case l.disk.isFaulty:
	case stopped() != nil && (err == nil || errors.Is(err, context.Canceled) || l.disk.hasHung):
	case errors.Is(err, raftlog.ErrMustJoin) && n.disks > 1:
	default:
		n.c.failf("node %d exits without a reason: %v", n.id, err)
	}
	n.kill()
}

func (n *raftNode) kill() {
	if l := n.life; l != nil {
		l.process.Kill()
		n.end(l, fmt.Sprintf("node %d ends", n.id), (*vfs.Mem).Kill)
	}
}

// cutPower keeps a random part of the unsynced writes, or with a nil stream none.
func (n *raftNode) cutPower(rng *rand.Rand) {
	if l := n.life; l != nil {
		l.process.CutPower()
		n.end(l, fmt.Sprintf("node %d loses power", n.id), func(m *vfs.Mem) *vfs.Mem { return m.Crash(rng) })
	} else if n.fs != nil {
		n.fs = n.fs.Crash(rng)
	}
}

func (n *raftNode) end(l *raftLife, what string, remains func(*vfs.Mem) *vfs.Mem) {
	defer n.c.interruptions.suspend()()
	n.c.tracef("%s", what)
	n.life, n.fs = nil, remains(n.fs)
	l.disk.resume()
	l.stop()
	n.c.after(n.c.outage(), "", n.start)
}

// raftDisk is the file system of one process. Its syncs take time, and can hang.
type raftDisk struct {
	slowDisk
	c *raftCluster
	// isFaulty is set once the test has given the process a reason to exit.
	isFaulty           bool
	isHanging, hasHung bool
	resumed            wait.Broadcast
	// beforeSync, if set, is called once, at the next sync.
	beforeSync func()
}

func newRaftDisk(n *raftNode) *raftDisk {
	d := &raftDisk{c: n.c}
	d.slowDisk = slowDisk{n.fs, d.awaitSync}
	return d
}

func (d *raftDisk) resume() {
	d.isHanging = false
	d.resumed.Notify()
}

func (d *raftDisk) awaitSync(string) {
	if before := d.beforeSync; before != nil {
		d.beforeSync = nil
		before()
	}
	for resumed := d.resumed.Changed(); d.isHanging; resumed = d.resumed.Changed() {
		<-resumed
	}
	d.c.interruptions.beforeSync()
}
