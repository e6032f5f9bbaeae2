package replica

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// NewStore adapts a storage.Store to the Store interface.
func NewStore(store *storage.Store) Store { return &diskStore{logs: store} }

type diskStore struct {
	logs *storage.Store

	mu sync.Mutex // guards strays; held while they are listed
	// strays are the stray logs that can be restored, or nil if they must be listed again.
	strays map[partitionKey]storage.Stray
	// unreadable holds the errors of the strays whose topic IDs are unknown, by partition name.
	unreadable map[protocol.TopicPartition]error
}

// takeStray returns the most recently written stray log of a partition, once. It fails if a
// stray of that name cannot be read, because that may be the log.
func (s *diskStore) takeStray(tp protocol.TopicPartition, topicID protocol.UUID) (storage.Stray, bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.strays == nil || s.unreadable[tp] != nil {
		all, err := s.logs.Strays()
		if err != nil {
			return storage.Stray{}, false, fmt.Errorf("look for a stray log: %w", err)
		}
		s.strays, s.unreadable = map[partitionKey]storage.Stray{}, map[protocol.TopicPartition]error{}
		for _, stray := range all {
			if stray.Err != nil {
				s.unreadable[stray.TopicPartition] = stray.Err
			}
			of := partitionKey{stray.TopicID, stray.Partition}
			isRestorable := stray.Loss == nil && !stray.MayLackTombstones && stray.RecordBytes > 0
			if isRestorable && !stray.Written.Before(s.strays[of].Written) {
				s.strays[of] = stray
			}
		}
	}
	if err := s.unreadable[tp]; err != nil {
		return storage.Stray{}, false, fmt.Errorf("a stray log that may be this replica cannot be read: %w. Make it readable, or move it out of the log directory", err)
	}
	key := partitionKey{topicID, tp.Partition}
	stray, ok := s.strays[key]
	delete(s.strays, key)
	return stray, ok, nil
}

func (s *diskStore) forgetStrays() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.strays = nil
}

// restoreStray restores a partition's stray log, if it has one and no other log.
func (s *diskStore) restoreStray(tp protocol.TopicPartition, topicID protocol.UUID) error {
	if _, ok := s.logs.Get(tp); ok {
		return nil
	}
	stray, ok, err := s.takeStray(tp, topicID)
	if ok {
		if err = s.logs.RestoreStray(tp, stray); err != nil {
			s.forgetStrays()
		}
	}
	return err
}

func (s *diskStore) Open(tp protocol.TopicPartition, topicID, id protocol.UUID, config *TopicConfig) (Log, int64, error) {
	dir, err := s.dir(tp, id)
	// If the replica's directory is offline, its log is not lost, and an older stray must not become a second log.
	if err == nil && (dir == nil || dir.Err() == nil) {
		err = s.restoreStray(tp, topicID)
	}
	if err != nil {
		return nil, 0, err
	}
	log, err := s.logs.Create(tp, topicID, dir)
	if errors.Is(err, protocol.ErrInconsistentTopicID) {
		// The log belongs to an earlier topic of this name, whose deletion failed or was missed.
		// Keep its data under another name.
		err = s.logs.SetAside(tp)
		s.forgetStrays()
		if err == nil {
			err = s.restoreStray(tp, topicID)
		}
		if err == nil {
			log, err = s.logs.Create(tp, topicID, dir)
		}
	}
	if err != nil {
		return nil, 0, err
	}
	log.SetConfig(logConfig(config))
	return log, s.logs.HighWatermark(tp), nil
}

// dir finds a directory by its ID. It returns nil, which lets the store choose, if the metadata
// names no directory or an unknown one. But an unknown ID is an error while a directory is offline:
// the replica may be there, and must not start empty in another.
func (s *diskStore) dir(tp protocol.TopicPartition, id protocol.UUID) (*storage.Dir, error) {
	var offline error
	for _, d := range s.logs.Dirs() {
		if d.ID() == id {
			return d, nil
		}
		if err := d.Err(); err != nil {
			offline = err
		}
	}
	if _, here := s.logs.Get(tp); here || id == protocol.UnassignedDir || offline == nil {
		return nil, nil
	}
	return nil, fmt.Errorf("%s may be in a log directory that is offline: %w", tp, offline)
}

func (s *diskStore) Configure(tp protocol.TopicPartition, config *TopicConfig) {
	if log, ok := s.logs.Get(tp); ok {
		log.SetConfig(logConfig(config))
	}
	if log, ok := s.logs.Future(tp); ok {
		log.SetConfig(logConfig(config))
	}
}

// logConfig draws a random jitter for one log. As in Kafka, it is less than the configured jitter.
func logConfig(config *TopicConfig) storage.LogConfig {
	c := config.Log
	if c.SegmentJitterMs > 0 {
		c.SegmentJitterMs = rand.Int64N(c.SegmentJitterMs)
	}
	return c
}

func (s *diskStore) Delete(tps ...protocol.TopicPartition) error { return s.logs.Delete(tps...) }

func (s *diskStore) SetAside(keep func(tp protocol.TopicPartition, topicID protocol.UUID) bool) error {
	defer s.forgetStrays()
	var rejected []protocol.TopicPartition
	for tp, log := range s.logs.Logs() {
		if !keep(tp, log.TopicID()) {
			rejected = append(rejected, tp)
		}
	}
	for tp, log := range s.logs.Futures() {
		if _, ok := s.logs.Get(tp); !ok && !keep(tp, log.TopicID()) {
			rejected = append(rejected, tp)
		}
	}
	return s.logs.SetAsideAll(rejected...)
}
