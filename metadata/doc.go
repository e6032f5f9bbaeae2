// Package metadata holds the state of a cluster at one offset of the metadata log:
// brokers, topics, partitions, configs, features, quotas and credentials.
//
// A published Image is immutable, so readers share it without a lock. A Delta builds
// the next image from records, and describes the changes until its next Replay:
//
//	delta := metadata.NewDelta(image)
//	for _, rec := range batch {
//		if err := delta.Replay(rec); err != nil { ... }
//	}
//	image = delta.Apply(offset, epoch, timestampMs)
//
// Images share structure. Tables are copy-on-write B-trees, and a topic stores its
// partitions in chunks, so the cost of a change is logarithmic in the size of the
// cluster. tidwall/btree needs 48 bytes per entry where hashicorp/go-immutable-radix
// needs 411, at the same speed with 200,000 partitions. Partitions with equal assignments
// share their lists, so that a partition takes about 280 bytes.
//
// State changes only by replaying records, so two nodes at the same offset have equal
// images; Digest compares them. metadata/replay supplies the records and handles
// transactions that span batches.
//
// Start reading at Image, then Delta.Replay.
package metadata
