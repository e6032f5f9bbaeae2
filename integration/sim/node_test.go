package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/controller/decide"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/follower"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/raftlog/memlog"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// node is one machine: a disk, and a process while it runs.
type node struct {
	w                  *world
	id                 protocol.NodeID
	controller, broker bool
	config             *config.Config // from the first start on

	fs     *vfs.Mem
	raft   *memlog.Disk
	known  protocol.ControllerEpoch // quorum-state of a node without a vote
	lives  int
	boots  int          // how often the machine has lost power
	disks  int          // how often its disk was replaced
	volume int64        // the size of its disk; 0 for no limit
	filled time.Time    // when a filler last took some of it
	skew   atomic.Int64 // of its wall clock, in nanoseconds
	// hang is closed when the writes to its disk go on. It is nil unless they hang.
	hang chan struct{}
	// excusedUntil is the end of the hold of an eviction that was right although all disks are slow.
	excusedUntil time.Time

	gone bool // it is lost, and does not start
	// lastFailedLife is the number of the latest life in which the test has failed an operation of its disk, or 0.
	lastFailedLife atomic.Int64
	// injector fails operations of its disk. It is nil except in the seeds of TestDiskErrors.
	injector *errorInjector
	// badSectorDirs has the logs in which the injector has made a sector unreadable since the last complete start.
	badSectorDirs []string
	// noRoomForStartsAt is when the injector last refused the space for a checkpoint of the log start offsets, or zero.
	noRoomForStartsAt time.Time
	// lastRefusingLife is the number of the latest life that has seen an injected error or reportedFree, or 0.
	lastRefusingLife int64
	// lastFullLife is the number of the latest life that has found no room for producers on its volume, or 0.
	lastFullLife int64
	// storageFiles limits the descriptors of its logs, and reportedFree is the free space that its volume reports.
	// Each applies unless it is 0.
	storageFiles int
	reportedFree int64
	// damaged are the partitions in whose files the test has destroyed records, until they are repaired.
	damaged map[protocol.TopicPartition]bool

	mu        sync.Mutex
	life      *life // nil while it is down
	lostPower bool  // in any of its lives
	unclean   bool  // its last life was registered and did not stop in order

	ends map[protocol.TopicPartition]end // of the logs when the last life ended
	// staleCopies has the path of each copy that a move has left in a log directory that the test failed.
	staleCopies map[protocol.TopicPartition]string
}

// life is one process.
type life struct {
	n      *node
	number int
	ctx    context.Context
	cancel context.CancelFunc
	group  sync.WaitGroup
	lost   chan struct{} // closed when the process is killed

	disk disk
	// hanging measures the writes that wait for the node's hang, which may hold the locks of their logs.
	// hangingAppends measures only the writes to segments.
	hanging, hangingAppends pendingTime
	// mayFailDisk is set during a fault of failDisk, and while the node's injector is at work.
	mayFailDisk bool
	faultyDir   string
	injected    injectedErrors
	isExiting   atomic.Bool
	// needsReset is set before isExiting if the operator must reset the node's metadata log.
	needsReset bool
	// isStopping is set once a controlled shutdown has been requested.
	isStopping bool

	host     *host.Node
	member   *memlog.Member // of a controller
	follower *follower.Follower

	broker  *broker.Broker
	stop    context.CancelFunc // begins a controlled shutdown
	stopped chan struct{}      // closed when it is over
	applied *metadata.Image    // at the last step
	// How far records were compared, and batches looked at; the driver's.
	agreed      map[*replica.Partition]int64
	scanned     map[*storage.Log]scanned
	directories map[key]*storage.Dir // of the replicas at the last look

	// These are nil until the broker has loaded its logs.
	mu       sync.Mutex
	store    *storage.Store
	repl     *replica.Manager
	problems func() []problem.Problem

	apis map[protocol.ListenerKind]map[int16]server.API
}

func newNode(w *world, id protocol.NodeID) *node {
	return &node{
		w: w, id: id, fs: vfs.NewMem(), raft: &memlog.Disk{},
		staleCopies: map[protocol.TopicPartition]string{}, damaged: map[protocol.TopicPartition]bool{},
	}
}

func (n *node) running() *life {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.life
}

// inspectable returns the life whose logs the checks can read now, or nil.
func (n *node) inspectable() *life {
	if l := n.running(); l != nil && l.hanging.count == 0 && !l.hasDiskFailed() {
		return l
	}
	return nil
}

// hasDiskFailed reports whether failDisk has failed an operation of this life, or an injected error has taken a log
// directory offline.
func (l *life) hasDiskFailed() bool {
	return l.n.lastFailedLife.Load() == int64(l.number) || (l.injected.hasAny && slices.ContainsFunc(l.n.logDirs(), l.hasFaultIn))
}

func (n *node) dead() bool { return n.running() == nil }

// listens returns the number of the life that listens, 0 where none does.
func (n *node) listens(kind protocol.ListenerKind) int {
	l := n.running()
	switch {
	case l == nil, kind == protocol.ControllerListener && !n.controller, kind == protocol.BrokerListener && !n.broker:
		return 0
	case kind == protocol.BrokerListener:
		select {
		case <-l.broker.Serving():
		default:
			return 0
		}
		select {
		case <-l.broker.Done():
			return 0
		default:
		}
	}
	return l.number
}

const root = "/data"

var metadataDir = filepath.Join(root, protocol.MetadataTopic+"-0")

// format is what the format tool does.
func (n *node) format() error {
	for _, dir := range n.logDirs() {
		if err := n.fs.Mkdir(dir); err != nil {
			return err
		}
	}
	if err := n.fs.Mkdir(metadataDir); err != nil {
		return err
	}
	features := slices.DeleteFunc(decide.DefaultFeatures(), func(r record.Record) bool {
		level, ok := r.(*record.FeatureLevel)
		return ok && level.Name == feature.ELR && n.w.mix.withoutELR
	})
	if err := snapshot.WriteBootstrap(n.fs, metadataDir, 0, snapshot.Quorum{}, features); err != nil {
		return err
	}
	for i, dir := range n.logDirs() {
		id := protocol.UUID{0: 0xd1, 1: byte(n.id), 2: byte(n.disks), 15: byte(i + 1)}
		meta := storage.MetaProperties{ClusterID: n.w.clusterID, NodeID: n.id, DirectoryID: id}
		if err := storage.Format(n.fs, dir, meta, time.Now()); err != nil {
			return err
		}
	}
	return n.fs.SyncDir("/")
}

// start begins a life.
func (n *node) start() {
	if !n.dead() || n.gone {
		return
	}
	if n.lives == 0 {
		if err := n.format(); err != nil {
			n.w.failf("format node %d: %v", n.id, err)
			return
		}
	}
	n.lives++
	n.fs.SetVolume(n.volume)
	n.w.tracef("node %d starts, life %d", n.id, n.lives)
	l := &life{
		n: n, number: n.lives, lost: make(chan struct{}), stopped: make(chan struct{}),
		agreed: map[*replica.Partition]int64{}, scanned: map[*storage.Log]scanned{}, directories: map[key]*storage.Dir{},
		apis: map[protocol.ListenerKind]map[int16]server.API{protocol.ControllerListener: {}, protocol.BrokerListener: {}},
	}
	l.disk = newDisk(l)
	if n.injector != nil {
		l.mayFailDisk = true
		n.fs.SetHook(func(op vfs.Op) error { return n.injector.maybeFail(l, op) })
	}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	var params host.BrokerParams
	err := l.open()
	if err == nil && n.broker {
		params, err = l.brokerParams()
	}
	if err != nil {
		n.w.failf("node %d does not start: %v", n.id, err)
		return
	}
	n.mu.Lock()
	n.life = l
	n.mu.Unlock()
	if n.broker {
		params.Budget.StorageFiles = cmp.Or(n.storageFiles, params.Budget.StorageFiles)
		l.runBroker(params)
	}
}

func (l *life) open() (err error) {
	n := l.n
	if n.config == nil {
		if n.config, err = n.parseConfig(); err != nil {
			return err
		}
	}
	if l.host, err = openHost(n.config, n.w.clusterID, l.disk, n.w.log); err != nil {
		return err
	}
	l.host.Metadata.Replayer.Subscribe(&watcher{w: n.w, node: n.id})
	if n.controller {
		return l.openController()
	}
	return l.openFollower()
}

// run starts a task that lasts as long as this life.
func (l *life) run(name string, task func(context.Context) error) {
	l.group.Go(func() { l.taskEnded(name, task(l.ctx)) })
}

// taskEnded lets the process exit if its disk has failed. Otherwise a running process has no reason to end a task.
func (l *life) taskEnded(name string, err error) {
	switch w := l.n.w; {
	case l.n.running() != l:
	case (l.hasDiskFailed() || l.injected.hasIOError) && err != nil:
		w.tracef("node %d exits: %s: %v", l.n.id, name, err)
		l.isExiting.Store(true)
		w.ring()
	case l.hasOutlivedItsMetadata(err):
		w.tracef("node %d exits, and its metadata log is reset: %v", l.n.id, err)
		l.needsReset = true
		l.isExiting.Store(true)
		w.ring()
	default:
		w.failf("node %d: %s ended: %v", l.n.id, name, err)
	}
}

// hasOutlivedItsMetadata reports whether a broker has refused a snapshot because all topics that it knew have been
// deleted. It cannot tell that from a quorum that was founded anew. The simulated controllers do not register, so
// they give it no evidence either.
func (l *life) hasOutlivedItsMetadata(err error) bool {
	if err == nil || l.n.controller || !strings.Contains(err.Error(), "shares no topic") {
		return false
	}
	newest := l.n.w.check.newestImage()
	for t := range l.host.Metadata.Replayer.Image().Topics() {
		if _, ok := newest.TopicByID(t.ID); ok {
			return false
		}
	}
	return true
}

// collectExits ends the processes that exit by themselves. A supervisor starts them again.
func (w *world) collectExits() {
	for _, n := range w.nodes {
		if l := n.running(); l != nil && l.isExiting.Load() {
			n.kill(nil)
			if l.needsReset {
				n.must(errors.Join(n.fs.RemoveAll(metadataDir), n.fs.Mkdir(metadataDir), n.fs.SyncDir(root)))
			}
			w.restart(n)
		}
	}
}

// rand is chance for the product, its own for each life.
func (l *life) rand() *rand.Rand {
	return rand.New(rand.NewPCG(l.n.w.seed, uint64(l.n.id)<<32|uint64(l.number)))
}

func (l *life) serveAll(kind protocol.ListenerKind, apis []server.API) {
	for _, a := range apis {
		if a.Key == int16(kmsg.ApiVersions) {
			a = l.n.withOwnClock(a)
		}
		l.apis[kind][a.Key] = a
	}
}

// shutDown stops a node in order; it is down once the broker has been let go.
func (n *node) shutDown() {
	l := n.running()
	if l == nil {
		return
	}
	if l.broker == nil {
		n.kill(nil)
		return
	}
	l.isStopping = true
	l.stop()
	n.awaitStop(l)
}

func (n *node) awaitStop(l *life) {
	select {
	case <-l.stopped:
		if n.running() == l {
			n.kill(nil)
		}
	default:
		if n.running() == l {
			n.w.after(n.w.between(5*time.Millisecond, 20*time.Millisecond), "", func() { n.awaitStop(l) })
		}
	}
}

// kill ends the process at once. With a power cut what was not synced is lost, as
// rng says.
func (n *node) kill(powerCut *rand.Rand) {
	if powerCut != nil {
		n.end(n.fs.Crash(powerCut), true)
	} else {
		n.end(n.fs.Kill(), false)
	}
}

// cutPower loses everything that was not synced.
func (n *node) cutPower() { n.end(n.fs.Crash(nil), true) }

// losePower is cutPower for a machine whose process may have ended before.
func (n *node) losePower() {
	if n.dead() {
		n.fs, n.ends = n.fs.Crash(nil), nil
		n.boots++
	}
	n.cutPower()
}

// end ends the process at once, and leaves a disk.
func (n *node) end(rest *vfs.Mem, lostPower bool) {
	l := n.running()
	if l == nil {
		return
	}
	if n.w.tiers != nil {
		n.w.tiers.noteSavedDeletions(rest)
	}
	n.w.tracef("node %d ends", n.id)
	defer n.w.interruptions.suspend()()
	// Time passes if remember waits for the lock of an interrupted goroutine. Nothing that the process does
	// meanwhile may reach its disk or the network.
	n.fs.SetHook(func(vfs.Op) error { return errors.New("the process is dead") })
	n.fs = rest
	n.mu.Lock()
	n.life = nil
	n.lostPower = n.lostPower || lostPower
	if lostPower {
		n.boots++
	}
	n.mu.Unlock()
	n.w.net.died(n.id)
	if n.w.mix.mirrors {
		n.w.mirror.source.net.died(foreign + n.id)
	}
	n.remember(l, lostPower)
	n.noteStaleCopies(l)
	close(l.lost)
	l.cancel()
	l.group.Wait()
}

// serve handles a request on its connection's goroutine.
func (n *node) serve(m *message) {
	l := n.running()
	a, ok := l.apis[m.conn.kind][m.key]
	if !ok {
		n.w.failf("%s is not served on the listener %s", kmsg.NameForKey(m.key), listenerName(m.conn.kind))
		return
	}
	if m.key == int16(kmsg.FetchSnapshot) {
		n.w.check.fetchedSnapshots++
	}
	l.group.Go(func() {
		body := kmsg.RequestForKey(m.key)
		body.SetVersion(m.version)
		if err := body.ReadFrom(slices.Clone(m.body)); err != nil {
			n.w.failf("%s v%d can not be read: %v", kmsg.NameForKey(m.key), m.version, err)
			return
		}
		if deletion, ok := body.(*kmsg.DeleteRecordsRequest); ok {
			n.w.check.noteDeletion(deletion)
		}
		ctx, cancel := context.WithCancel(m.conn.ctx)
		defer cancel()
		defer context.AfterFunc(l.ctx, cancel)()
		answer := a.Handle(m.conn.ctx, &server.Request{
			Key: m.key, Version: m.version, ClientID: fmt.Sprintf("node-%d", m.from), Body: body, Conn: m.conn.server, Received: time.Now(),
		})
		for answer.Wait != nil {
			answer = answer.Wait(ctx)
		}
		if answer.None || ctx.Err() != nil {
			return
		}
		out, err := encode(answer, m.version)
		if err != nil {
			n.w.net.send(&message{conn: m.conn, from: n.id, to: m.from, kind: "reset"})
			return
		}
		n.w.check.answered(n, m, body, out)
		n.w.net.send(&message{conn: m.conn, from: n.id, to: m.from, kind: "answer", key: m.key, version: m.version, body: out, call: m.call})
	})
}
