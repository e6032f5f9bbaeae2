package replica

import (
	"maps"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// A topic's config says nothing of the records from before it took effect. So the broker syncs each
// replica that enters flush mode, and then lists the topic in its log directories. A new topic has no
// such records, so it is listed before its replicas take their roles. The broker removes a topic from the list
// before it stops syncing. After a power loss, only the listed topics count as whole.

// isFlushed reports whether every record is synced before it is acknowledged.
func (c *TopicConfig) isFlushed() bool { return c.Log.FlushMessages == 1 }

// flushMode holds the replicas that are in flush mode.
type flushMode struct {
	// saving is held while the list is written, and guards saved. It is taken before mu.
	saving sync.Mutex
	// saved is the list in the directories, or nil if this process has not written it.
	saved *storage.FlushedTopics

	mu       sync.Mutex // taken before startup.mu
	replicas map[*Partition]*flushedReplica
	// settled is set while the saved list has the topics of all replicas, and those are synced.
	settled bool
}

// flushStart says when a replica entered flush mode.
type flushStart int

const (
	// sinceChange is a change of the config, or a reassignment, which can bring a stray log back.
	sinceChange flushStart = iota
	sinceProcessStart
	// sinceCreation is the creation of the partition.
	sinceCreation
)

// flushedReplica is one period of a replica in flush mode.
type flushedReplica struct {
	start flushStart
	// synced is set once the log was synced while it was whole. listed is set once its topic was listed.
	synced, listed bool
}

// syncedAllWrites reports whether the previous process had listed a topic in a directory.
func (r *storeRecovery) syncedAllWrites(d *storage.Dir, topic protocol.UUID) bool {
	previous, _ := r.startup.previousRegistration()
	list := r.startup.flushed[d]
	_, listed := slices.BinarySearch(list.TopicIDs, topic.String())
	return listed && previous.PreviousEpoch >= 0 && list.BrokerEpoch >= previous.PreviousEpoch
}

// flushStartOf returns since when a replica that is new to this process has been in flush mode.
func (m *Manager) flushStartOf(before *metadata.Partition) flushStart {
	switch {
	case !m.started.Load():
		return sinceProcessStart
	case before == nil:
		return sinceCreation
	}
	return sinceChange
}

func (r *storeRecovery) enterFlushMode(entering map[*Partition]flushStart) {
	if len(entering) == 0 {
		return
	}
	r.flushMode.add(entering)
	if slices.Contains(slices.Collect(maps.Values(entering)), sinceCreation) {
		r.saveFlushedTopicsInApply()
	}
}

func (r *storeRecovery) leaveFlushMode(leaving []*Partition) {
	if len(leaving) > 0 {
		r.flushMode.remove(leaving...)
		r.saveFlushedTopicsInApply()
	}
}

// saveFlushedTopicsInApply counts as a pending write. The broker applies no metadata until it returns, so
// it must be fenced if any directory hangs.
func (r *storeRecovery) saveFlushedTopicsInApply() {
	defer r.writes.begin().Add(-1)
	r.saveFlushedTopics()
}

func (f *flushMode) add(entering map[*Partition]flushStart) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.replicas == nil {
		f.replicas = map[*Partition]*flushedReplica{}
	}
	for p, start := range entering {
		f.replicas[p] = &flushedReplica{start: start}
	}
	f.settled = false
}

// remove takes the replicas of a topic out at once, so that it is never listed for the synced ones alone.
func (f *flushMode) remove(leaving ...*Partition) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, p := range leaving {
		f.settled = f.settled && f.replicas[p] == nil
		delete(f.replicas, p)
	}
}

func (f *flushMode) isSettled() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.settled
}

// settleFlushMode syncs the replicas that have entered flush mode, and lists their topics.
func (r *storeRecovery) settleFlushMode() {
	f := &r.flushMode
	if f.isSettled() {
		return
	}
	f.mu.Lock()
	unsynced := maps.Clone(f.replicas)
	maps.DeleteFunc(unsynced, func(_ *Partition, state *flushedReplica) bool { return state.synced })
	f.mu.Unlock()
	var syncs errgroup.Group
	syncs.SetLimit(r.cfg.Parallel)
	for _, p := range sortedPartitions(unsynced) {
		p.mu.Lock()
		log := p.onlineLogLocked()
		isWhole := r.completeness(p, log, p.config).Has(logreport.Whole)
		p.mu.Unlock()
		if !isWhole {
			continue
		}
		syncs.Go(func() error {
			err := log.FlushAll()
			f.mu.Lock()
			defer f.mu.Unlock()
			unsynced[p].synced = err == nil
			return err
		})
	}
	if err := syncs.Wait(); err != nil {
		r.log.Debug().Err(err).Msg("cannot sync a log that has entered flush mode; retrying")
	}
	r.saveFlushedTopics()
}

// saveFlushedTopics writes the list to all directories, because a replica can move between them.
func (r *storeRecovery) saveFlushedTopics() {
	if _, known := r.startup.previousRegistration(); !known {
		return // the broker is still fenced, and the previous list is needed if it stays so
	}
	f := &r.flushMode
	f.saving.Lock()
	defer f.saving.Unlock()
	list := storage.FlushedTopics{TopicIDs: r.flushedTopics()}
	if len(list.TopicIDs) > 0 {
		list.BrokerEpoch = r.cfg.ISR.Epoch()
	}
	if f.saved != nil && slices.Equal(f.saved.TopicIDs, list.TopicIDs) {
		return
	}
	f.saved = &list
	for _, d := range r.logs.Dirs() {
		if d.Err() != nil {
			continue
		}
		if err := d.SaveFlushedTopics(list); err != nil {
			r.log.Debug().Err(err).Msg("cannot list the topics in flush mode; retrying")
			f.mu.Lock()
			f.saved, f.settled = nil, false
			f.mu.Unlock()
		}
	}
}

// flushedTopics returns the sorted IDs of the topics to list. A topic stays listed when it gets another
// replica here, because that is in flush mode from its first record.
func (r *storeRecovery) flushedTopics() (ids []string) {
	type evidence struct{ listed, sinceStart, hasUnsyncedRecords bool }
	f, topics := &r.flushMode, map[protocol.UUID]evidence{}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.settled = true
	for p, state := range f.replicas {
		e := topics[p.topicID]
		e.listed = e.listed || state.listed
		e.sinceStart = e.sinceStart || state.start == sinceProcessStart
		e.hasUnsyncedRecords = e.hasUnsyncedRecords || (!state.synced && state.start != sinceCreation)
		topics[p.topicID] = e
		f.settled = f.settled && state.synced
	}
	for id, e := range topics {
		lacksTopic := func(d *storage.Dir) bool { return d.Err() == nil && !r.syncedAllWrites(d, id) }
		syncedEveryWrite := func() bool { return e.sinceStart && !slices.ContainsFunc(r.logs.Dirs(), lacksTopic) }
		// A listed topic is trusted after a crash, so it must have no acknowledged record that was never synced.
		if e.listed || !e.hasUnsyncedRecords || syncedEveryWrite() {
			topics[id], ids = evidence{listed: true}, append(ids, id.String())
		}
	}
	for p, state := range f.replicas {
		state.listed = topics[p.topicID].listed
	}
	slices.Sort(ids)
	return ids
}
