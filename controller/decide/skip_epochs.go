package decide

import (
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// SkipLeaderEpochs raises all leader epochs after a recovery of the metadata, if the cluster uses
// remote storage. The store remembers the lost epochs, and would fence every leader below them.
// It also skips producer IDs, because the store remembers the sequence numbers of the lost ones.
// It starts at next, and leaves there the partition to continue with if there are more.
func SkipLeaderEpochs(img *metadata.Image, next *protocol.TopicPartition, env Env) (records []record.Record, more bool) {
	if !remoteActive(img) {
		return nil, false
	}
	for t := range img.TopicsFrom(next.Topic) {
		for p := range t.Partitions() {
			if t.Name == next.Topic && p.ID < next.Partition {
				continue
			}
			if len(records) == env.maxPartitions() {
				*next = protocol.TopicPartition{Topic: t.Name, Partition: p.ID}
				return records, true
			}
			// A PartitionChange can raise the epoch only by one.
			rec := p.Record(t.ID)
			rec.LeaderEpoch += remote.SkippedLeaderEpochs
			rec.PartitionEpoch++
			records = append(records, rec)
		}
	}
	// The record must name a registered broker, but gives it no ID.
	for b := range img.Brokers() {
		return append(records, &record.ProducerIDs{
			BrokerID:       b.ID,
			BrokerEpoch:    b.Epoch,
			NextProducerID: img.NextProducerID() + remote.SkippedProducerIDs,
		}), false
	}
	return records, false
}
