package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/repair"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// Package repair withdraws and repairs damaged replicas. This file connects it with the replicas.

// HealingConfig configures RunHealing.
type HealingConfig struct {
	// Logs is the store of the replicas. If it is set, RunHealing must run.
	Logs *storage.Store
	// Request sends a request to another broker.
	Request func(ctx context.Context, broker protocol.NodeID, req kmsg.Request) (kmsg.Response, error)
}

func (m *Manager) newRepairs() *repair.Service {
	return repair.New(repair.Config{
		Node: m.cfg.Node, Logs: m.cfg.Healing.Logs, Replicas: m.onlineReplicas, Assign: m.assignOnce,
		Controller: m.cfg.ISR.Controller, Request: m.cfg.Healing.Request,
	}, m.log)
}

// HealingStats returns how many replicas are withdrawn from elections, and how many damaged
// ranges have been repaired.
func (m *Manager) HealingStats() (withdrawn, repaired int64) { return m.repairs.Stats() }

// RunHealing repairs damaged replicas, and keeps them and those on full disks from leading,
// until ctx ends.
func (m *Manager) RunHealing(ctx context.Context) error { return m.repairs.Run(ctx) }

// Damage lists the online replicas that have unreadable offsets. The result is never nil.
func (m *Manager) Damage() []logreport.Damage { return m.repairs.Damage() }

// DiscardDamage gives up the named offsets of a damaged replica, except those that another replica supplies.
func (m *Manager) DiscardDamage(ctx context.Context, lost logreport.Damage) error {
	if !m.isHealing() {
		return errors.New("this broker does not repair replicas")
	}
	if len(lost.WithoutBrokers) > 0 {
		defer m.recovery.readLosses()
	}
	return m.repairs.Discard(ctx, lost)
}

// isHealing reports whether RunHealing runs.
func (m *Manager) isHealing() bool { return m.cfg.Healing.Logs != nil }

// onlineReplicas implements repair.Config.Replicas.
func (m *Manager) onlineReplicas() (*metadata.Image, []repair.Replica) {
	img := m.image.Load()
	var replicas []repair.Replica
	for p := range m.Partitions() {
		if r, ok := p.repairSnapshot(img); ok {
			replicas = append(replicas, r)
		}
	}
	return img, replicas
}

// repairSnapshot returns what a round of repairs needs to know. ok is false unless the replica is online.
func (p *Partition) repairSnapshot(img *metadata.Image) (_ repair.Replica, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	log := p.onlineLogLocked()
	assignment, ok := img.Partition(p.tp)
	if !ok || log == nil {
		return repair.Replica{}, false
	}
	return repair.Replica{
		TopicPartition: p.tp, TopicID: p.topicID, Log: log, Assignment: assignment,
		Stalls: p.following.appendFailed && slices.Contains(assignment.ISR, p.local) &&
			len(assignment.ISR) > p.config.MinInSyncReplicas,
		HasBacklog: p.hasBacklogLocked(),
		Moving:     p.move != nil && p.move.reported,
		HighWatermark: func() int64 {
			offset, _ := p.HighWatermark()
			return offset
		},
	}, true
}

// assignOnce implements repair.Config.Assign.
func (m *Manager) assignOnce(ctx context.Context, dirs []repair.Directory) {
	wanted := make(map[partitionKey]protocol.UUID, len(dirs))
	for _, d := range dirs {
		wanted[partitionKey{d.TopicID, d.Partition}] = d.ID
	}
	m.assign(ctx, wanted)
}

// AwaitsRepair reports whether a follower should not fetch yet. Its log end offset would get it
// into the ISR, although it lacks segments that a repair is bringing back.
func (p *Partition) AwaitsRepair() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	log := p.onlineLogLocked()
	if log == nil || !p.events.isHealing() || slices.Contains(p.isr.committed, p.local) {
		return false
	}
	return p.delaysReassignmentLocked(log) || log.AwaitsSegments()
}

// addedRepairWait covers several attempts of a repair. It is limited, because some damage goes only with a truncation,
// which the replica learns of by fetching.
const addedRepairWait = 30 * time.Second

// delaysReassignmentLocked reports whether a damaged replica that is being added waits although a repair has failed. Its
// entry into the ISR can complete the reassignment, which removes the sources of the repair.
func (p *Partition) delaysReassignmentLocked(log *storage.Log) bool {
	// The repair of a compacted log waits until the replica has caught up.
	if !slices.Contains(p.state.AddingReplicas, p.local) || p.config.Log.Compaction.Enabled || len(log.Damage()) == 0 {
		p.following.damagedSince = time.Time{}
		return false
	}
	if p.following.damagedSince.IsZero() {
		p.following.damagedSince = time.Now()
	}
	return time.Since(p.following.damagedSince) < addedRepairWait
}

// damageErrorLocked makes the error for damaged records retriable if another replica can
// take over. Clients give up on CORRUPT_MESSAGE.
func (p *Partition) damageErrorLocked(err error) error {
	if len(p.state.Replicas) > 1 && errors.Is(err, protocol.ErrCorruptMessage) {
		return fmt.Errorf("%v: %w", err, protocol.ErrKafkaStorageError)
	}
	return err
}

// canRepair reports whether damage to a replica is likely to be temporary.
func (m *Manager) canRepair(p *Partition) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return m.isHealing() && len(p.state.Replicas) > 1
}
