package broker

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/wire/liveness"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// Detection configures what a broker reports of silent peers and of its own disks. The zero
// value reports nothing.
type Detection struct {
	// Dial, if set, connects to the brokers that this one pings. The broker then also
	// agrees to lose its partitions before its own session has expired.
	Dial func(context.Context, protocol.NodeID) (PeerConn, error)
	// PollWrites, if set, returns for how many of its calls the oldest write has been pending.
	PollWrites func() int
	// PollRaftWrites, if set, is like PollWrites for the Raft store of a controller on this node.
	PollRaftWrites func() int
	// DiskHangs, if set, is called every few seconds while a write hangs. It must not block.
	DiskHangs func()
	// Disconnect, if set, ends the connections of the broker's listeners. The broker then releases
	// its clients when it is cut off, or replaced with a hanging disk. It must not block.
	Disconnect func()
}

// The monitor counts its own ticks instead of reading a clock. A broker that is paused or
// starved misses ticks, and so does not blame others for its own slowness (as in Lifeguard).
const (
	pingInterval = 250 * time.Millisecond
	// silentTicks lets a peer pause for a second and then lose a packet twice.
	silentTicks = 7
	// unreachedTicks applies to a peer that has never responded. A broker opens its listeners only after it
	// is unfenced, and the first connection may wait for a name server.
	unreachedTicks = 60
	// pingTimeout replaces a connection that a proxy or NAT has dropped without a reset.
	pingTimeout = 3 * time.Second
	// maxPingBackoff applies to a peer that has never responded.
	maxPingBackoff  = 4 * time.Second
	diskHangTimeout = liveness.DiskHangTimeout
	// raftHangTimeout is longer, because each Raft write is synced, and may wait for the partitions' dirty pages.
	raftHangTimeout = 20 * time.Second
	// slowWrite is the pending time of a write that prolongs the eviction of its broker.
	slowWrite = time.Second
	// starvedTick is the lateness of the ticks from which a lack of CPU time may explain pending writes.
	starvedTick = 50 * time.Millisecond
)

// monitor pings some peers and polls the pending writes.
type monitor struct {
	cfg    *Config
	log    zerolog.Logger
	image  func() *metadata.Image
	latest atomic.Pointer[liveness.Report] // has only the peers
	// polled, if set, is called at each tick.
	polled func(standing)

	disk                atomic.Pointer[diskState]
	diskDelay, cpuDelay delayWindow
	writes              writeHistory // includes Raft's writes
	pings               receivedPings

	mu    sync.Mutex // a leaf; the goroutine of run, which alone changes peers, reads them without it
	peers []*pinger

	// These belong to the goroutine of run.
	pingers             sync.WaitGroup
	cutOff, staleLeader time.Duration // see standing
}

// diskState is what one tick has found out about the disks. It is published as a whole, because a heartbeat that
// mixed two ticks could report a hanging write as a slow disk.
type diskState struct {
	// hang is for how long a write has been pending, if that counts as a hang.
	hang time.Duration
	// pendingWrite is for how long the oldest write has been pending, including Raft's writes.
	pendingWrite time.Duration
	// isThrottled is set while the delays of many writes add up to a hanging disk.
	isThrottled bool
	// sharesSlowness is set while no peer's disks are clearly faster. The cluster then runs at the speed of its disks.
	sharesSlowness bool
}

func newMonitor(cfg *Config, image func() *metadata.Image, log zerolog.Logger) *monitor {
	m := &monitor{cfg: cfg, log: log, image: image}
	m.latest.Store(new(liveness.Report))
	m.disk.Store(new(diskState))
	return m
}

// run calls heartbeat at each tick at which there is something to report.
func (m *monitor) run(ctx context.Context, heartbeat func()) {
	defer m.pingers.Wait()
	var offset int64 = -1
	for {
		select {
		case due := <-time.After(wait.UntilTick(pingInterval)):
			m.cpuDelay.add(time.Since(due))
		case <-ctx.Done():
			return
		}
		if img := m.image(); m.cfg.Detection.Dial != nil && img.Offset() != offset {
			offset = img.Offset()
			m.follow(ctx, pingedPeers(img, m.cfg.NodeID))
		}
		disk, report := m.pollDisk(), new(liveness.Report)
		report.Silent, report.Unreached = m.pollPeers()
		m.latest.Store(report)
		if disk.hang > 0 || len(report.Silent) > 0 {
			heartbeat()
		}
		if m.polled != nil {
			m.polled(standing{
				diskHangs:    disk.hang > 0 && !disk.sharesSlowness,
				cutOff:       m.pollCutOff(len(report.Silent)),
				fencedAtPeer: m.fencedAtPeer(),
			})
		}
	}
}

// pingedPeers returns the next unfenced brokers on the ring of liveness.RingDistance.
func pingedPeers(img *metadata.Image, own protocol.NodeID) []liveness.Peer {
	var peers []liveness.Peer
	for b := range img.Brokers() {
		if b.ID != own && !b.Fenced {
			peers = append(peers, liveness.Peer{ID: b.ID, Epoch: b.Epoch})
		}
	}
	distance := func(p liveness.Peer) uint32 { return liveness.RingDistance(own, p.ID) }
	slices.SortFunc(peers, func(a, b liveness.Peer) int { return cmp.Compare(distance(a), distance(b)) })
	return peers[:min(len(peers), liveness.MaxPeers)]
}

// follow pings exactly these peers from now on.
func (m *monitor) follow(ctx context.Context, peers []liveness.Peer) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.peers = slices.DeleteFunc(m.peers, func(p *pinger) bool {
		gone := !slices.Contains(peers, p.peer)
		if gone {
			p.stop()
		}
		return gone
	})
	for _, peer := range peers {
		if !slices.ContainsFunc(m.peers, func(p *pinger) bool { return p.peer == peer }) {
			ctx, stop := context.WithCancel(ctx)
			p := &pinger{own: m.cfg.NodeID, peer: peer, log: m.log, dial: m.cfg.Detection.Dial, stop: stop, due: make(chan struct{}, 1)}
			m.peers = append(m.peers, p)
			m.pingers.Go(func() { p.run(ctx) })
		}
	}
}

// pollPeers starts a round of pings, and returns the peers that have missed too many.
func (m *monitor) pollPeers() (silent, unreached []liveness.Peer) {
	for _, p := range m.peers {
		missed, wasReached := p.tick()
		limit := missedLimit(wasReached)
		if missed >= limit && wasReached {
			silent = append(silent, p.peer)
		} else if missed >= limit {
			unreached = append(unreached, p.peer)
		}
		if missed == limit {
			m.log.Info().Int32("peer", int32(p.peer.ID)).Msg("a broker has stopped responding; reporting it to the controller")
		}
	}
	return silent, unreached
}

// pollDisk publishes the state of the disks, acts on a hang, and returns the state.
func (m *monitor) pollDisk() diskState {
	d := &m.cfg.Detection
	if d.PollWrites == nil {
		return diskState{}
	}
	pending, limit := time.Duration(d.PollWrites())*pingInterval, m.cfg.SessionTimeout
	var raftPending time.Duration
	if d.PollRaftWrites != nil {
		raftPending = time.Duration(d.PollRaftWrites()) * pingInterval
	}
	disk := m.noteWrites(pending, max(pending, raftPending))
	if raftPending >= raftHangTimeout {
		pending = max(pending, raftPending)
	}
	if d.Dial != nil {
		limit = min(limit, diskHangTimeout)
	}
	if pending >= limit {
		disk.hang = pending
	}
	m.disk.Store(&disk)
	if disk.hang > 0 && (disk.hang-limit)%diskHangTimeout < pingInterval && !disk.sharesSlowness {
		m.log.Error().Dur("waited", pending).Msg("a write to a log directory hangs; handing over the partitions that other replicas can lead. Check the disks")
		if d.DiskHangs != nil {
			d.DiskHangs()
		}
	}
	return disk
}

// noteWrites judges the disks by the pending times of the partitions' writes, and of all writes.
func (m *monitor) noteWrites(pending, longest time.Duration) diskState {
	m.diskDelay.add(pending)
	own := m.writes.add(longest)
	hasFasterPeer := slices.ContainsFunc(m.peers, func(p *pinger) bool { return isClearlySlower(own, p.writes.Load()) })
	return diskState{
		pendingWrite:   longest,
		isThrottled:    pending > 0 && m.diskDelay.delayedFor() >= diskHangTimeout && m.cpuDelay.tail() < starvedTick,
		sharesSlowness: len(m.peers) > 0 && !hasFasterPeer,
	}
}

// report returns what the next heartbeat says, or nil. A broker asks to be fenced once its
// disk has hung for a whole session timeout, unless there is no other broker.
func (b *Broker) report() (report *liveness.Report, wantFence bool) {
	disk := b.monitor.disk.Load()
	if !hasPeers(b.Image(), b.cfg.NodeID) || (b.cfg.Detection.Dial == nil && disk.hang == 0) {
		return nil, false
	}
	report = new(*b.monitor.latest.Load())
	isEvicted := b.Verdict().Cause != ""
	switch {
	case disk.sharesSlowness:
	case disk.hang > 0:
		report.DiskHang = disk.hang
	case disk.isThrottled, disk.pendingWrite >= slowWrite && isEvicted:
		// A slow Raft write must not fence the broker yet.
		report.DiskHang = min(disk.pendingWrite, diskHangTimeout-pingInterval)
	}
	return report, report.DiskHang >= b.cfg.SessionTimeout
}
