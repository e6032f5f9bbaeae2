package replica

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// HealingConfig configures RunHealing.
type HealingConfig struct {
	// Logs is the store of the replicas. If it is set, RunHealing must run.
	Logs *storage.Store
	// Request sends a request to another broker.
	Request func(ctx context.Context, broker protocol.NodeID, req kmsg.Request) (kmsg.Response, error)
}

const (
	healingInterval = 500 * time.Millisecond
	// maxRepairs is how many logs are repaired at a time.
	maxRepairs = 4
	// maxRepairBackoff limits the pause after a failed repair, which doubles each time.
	maxRepairBackoff = 30 * time.Second
)

// healingState is what RunHealing shares with other goroutines.
type healingState struct {
	// unsettled is set while a replica may be withdrawn or without a leader.
	unsettled           atomic.Bool
	withdrawn, repaired atomic.Int64
}

// HealingStats returns how many replicas are withdrawn from elections, and how many damaged
// ranges have been repaired.
func (m *Manager) HealingStats() (withdrawn, repaired int64) {
	return m.healing.withdrawn.Load(), m.healing.repaired.Load()
}

// healer is the state of RunHealing's goroutine.
type healer struct {
	*Manager
	spacePolled time.Time
	attempts    map[*storage.Log]*repairAttempt
	repairs     sync.WaitGroup
	running     atomic.Int32
}

// repairAttempt is the last repair of a log. Its goroutine owns it while running is set.
type repairAttempt struct {
	running atomic.Bool
	damage  []storage.DamagedRange
	peers   []protocol.NodeID
	backoff time.Duration
	ended   time.Time
}

// RunHealing repairs damaged replicas, and keeps them and those on full disks from leading,
// until ctx ends.
func (m *Manager) RunHealing(ctx context.Context) error {
	h := &healer{Manager: m, attempts: map[*storage.Log]*repairAttempt{}}
	defer h.repairs.Wait()
	for wait.Sleep(ctx, healingInterval) {
		h.round(ctx)
	}
	return nil
}

// round visits no partition on a healthy broker.
func (h *healer) round(ctx context.Context) {
	logs := h.cfg.Healing.Logs
	maps.DeleteFunc(h.attempts, func(log *storage.Log, a *repairAttempt) bool {
		return !a.running.Load() && (log.Err() != nil || len(log.Damage()) == 0)
	})
	if !h.healing.unsettled.Swap(false) && len(logs.DamagedLogs()) == 0 && !slices.ContainsFunc(logs.Dirs(), (*storage.Dir).Full) {
		return
	}
	img := h.image.Load()
	var replicas []onlineReplica
	for p := range h.Partitions() {
		if r, ok := p.online(img); ok {
			replicas = append(replicas, r)
		}
	}
	if img.Level().HasDirectories() {
		h.updateWithdrawals(ctx, img, replicas)
	}
	for _, r := range replicas {
		h.maybeRepair(ctx, img, r)
	}
}

func (h *healer) maybeRepair(ctx context.Context, img *metadata.Image, r onlineReplica) {
	damage, a := r.disk.Damage(), h.attempts[r.disk]
	if len(damage) == 0 || h.running.Load() >= maxRepairs || a != nil && a.running.Load() {
		return
	}
	var peers []protocol.NodeID
	var sources []storage.Source
	for _, id := range slices.Concat(r.alternatives, r.assignment.Replicas) {
		if b, ok := img.Broker(id); ok && !b.Fenced && id != r.local && !slices.Contains(peers, id) {
			peers, sources = append(peers, id), append(sources, peerSource{r.Partition, id, h.cfg.Healing})
		}
	}
	if a == nil || !slices.Equal(a.damage, damage) || !slices.Equal(a.peers, peers) {
		a = &repairAttempt{damage: damage, peers: peers}
		h.attempts[r.disk] = a
	}
	if time.Since(a.ended) < a.backoff {
		return
	}
	a.running.Store(true)
	h.running.Add(1)
	h.repairs.Go(func() {
		defer h.running.Add(-1)
		defer a.running.Store(false)
		repaired, err := h.cfg.Healing.Logs.Repair(ctx, r.disk, sources)
		h.healing.repaired.Add(int64(repaired))
		a.ended, a.backoff = time.Now(), min(max(2*a.backoff, healingInterval), maxRepairBackoff)
		if err != nil && ctx.Err() == nil {
			h.log.Error().Err(err).Str("topic", r.tp.Topic).Int32("partition", r.tp.Partition).
				Msg("cannot repair a damaged replica, retrying; see \"Damaged records\" in docs/disks.md")
		}
	})
}

// AwaitsRepair reports whether a follower should not fetch yet. Its log end offset would get it
// into the ISR, although it lacks segments that a repair is bringing back.
func (p *Partition) AwaitsRepair() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	log := p.onlineLogLocked()
	return log != nil && p.isRepairable() && !slices.Contains(p.isr.committed, p.local) && log.AwaitsSegments()
}

// isRepairable reports whether RunHealing repairs this replica.
func (p *Partition) isRepairable() bool {
	m, ok := p.events.(*Manager)
	return ok && m.cfg.Healing.Logs != nil
}

// damageErrorLocked makes the error for damaged records retriable if another replica can
// take over. Clients give up on CORRUPT_MESSAGE.
func (p *Partition) damageErrorLocked(err error) error {
	if p.replicas > 1 && errors.Is(err, protocol.ErrCorruptMessage) {
		return fmt.Errorf("%v: %w", err, protocol.ErrKafkaStorageError)
	}
	return err
}

// canRepair reports whether damage to a replica is likely to be temporary.
func (m *Manager) canRepair(p *Partition) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return m.cfg.Healing.Logs != nil && p.replicas > 1
}
