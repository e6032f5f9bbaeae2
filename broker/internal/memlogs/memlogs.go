// Package memlogs is a replica.Store in memory, for tests that need replicas but no log directories.
package memlogs

import (
	"fmt"
	"sync"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// Store gives each log a file system of its own. The zero value is ready for use.
type Store struct {
	// Wrap, if set, wraps each log that is opened.
	Wrap func(replica.Log) replica.Log

	mu   sync.Mutex // The replicas open their logs concurrently.
	logs map[protocol.TopicPartition]*storage.Log
}

// Log returns the log of a partition, or nil.
func (s *Store) Log(tp protocol.TopicPartition) *storage.Log {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.logs[tp]
}

// Open creates an empty log.
func (s *Store) Open(tp protocol.TopicPartition, topicID, _ protocol.UUID, config *replica.TopicConfig) (replica.Log, int64, error) {
	fs, path := vfs.NewMem(), "/"+tp.String()
	if err := fs.Mkdir(path); err != nil {
		return nil, 0, err
	}
	log, err := storage.OpenLog(fs, path, storage.LogOptions{Config: config.Log, TopicID: topicID})
	if err != nil {
		return nil, 0, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.logs[tp] != nil {
		return nil, 0, fmt.Errorf("the log of %s is open already", tp)
	}
	if s.logs == nil {
		s.logs = make(map[protocol.TopicPartition]*storage.Log)
	}
	s.logs[tp] = log
	if s.Wrap != nil {
		return s.Wrap(log), 0, nil
	}
	return log, 0, nil
}

// Delete forgets logs.
func (s *Store) Delete(tps ...protocol.TopicPartition) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, tp := range tps {
		delete(s.logs, tp)
	}
	return nil
}

// Configure does nothing: a log keeps the configuration with which it was opened.
func (*Store) Configure(protocol.TopicPartition, *replica.TopicConfig) {}

// SetAside does nothing, because the store has no logs from an earlier process.
func (*Store) SetAside(func(protocol.TopicPartition, protocol.UUID) bool) error { return nil }
