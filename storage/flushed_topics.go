package storage

import (
	"encoding/json"
	"fmt"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
)

// FlushedTopics lists the topics whose logs a broker process has synced entirely, and has kept in flush
// mode since. A power loss takes no acknowledged record from those logs.
type FlushedTopics struct {
	BrokerEpoch protocol.BrokerEpoch `json:"brokerEpoch"`
	// TopicIDs are sorted, and in the form of protocol.UUID.String.
	TopicIDs []string `json:"topicIds"`
}

// FlushedTopics returns what SaveFlushedTopics has stored, if that can be read.
func (d *Dir) FlushedTopics() (topics FlushedTopics, ok bool) {
	data, err := sidefile.Flushed.Read(d.fs, d.path)
	return topics, err == nil && json.Unmarshal(data, &topics) == nil
}

// SaveFlushedTopics durably replaces the list. The old one may promise too much, so after an error
// it is removed, or else the directory is offline.
func (d *Dir) SaveFlushedTopics(topics FlushedTopics) error {
	var err error
	if len(topics.TopicIDs) > 0 {
		data, _ := json.Marshal(topics) // numbers and strings always encode
		if err = sidefile.Flushed.Replace(d.fs, d.path, data); err == nil {
			return nil
		}
	}
	if removal := sidefile.Flushed.Remove(d.fs, d.path); removal != nil {
		d.Fail(removal)
		err = removal
	}
	if err != nil {
		return fmt.Errorf("write %s in %s: %w", sidefile.Flushed.Name, d.path, err)
	}
	return nil
}

// FlushAll makes the log durable as it is now. Unlike Flush, it also syncs the creation of an empty log.
func (l *Log) FlushAll() error {
	return l.flush(false, func() (*flushWork, error) {
		work, err := l.allWorkLocked()
		if err == nil {
			work.dir, l.dirDirty = work.dir || l.dirDirty || !l.parentSynced, false
		}
		return work, err
	})
}
