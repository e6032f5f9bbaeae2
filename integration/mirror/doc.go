// Package mirror tests mirrors as an operator uses them, with real sources.
//
// The files test:
//
//   - copy: what a mirror copies from klamm, and what a mirrored topic refuses.
//   - promotion: promote and failover, and what clients do afterwards.
//   - conflicts: groups that commit on both clusters.
//   - positions: the offsets of consumer groups and share groups, none of which may skip a record after a failover.
//   - partial_outage: what an open transaction or a lost broker on the source delays, and what it does not.
//   - comparison: what the source has that a mirror does not copy, and which principals may see that.
//   - configs: the replicas and configs of a copy.
//   - recopy: copying a topic again, and deleting one.
//   - way_back: the records that only the source has after a failover.
//   - sources: klamm and Kafka 4.4, 3.9 and 2.1 as sources. Java, librdkafka and franz-go read the same
//     records from both clusters after kills on both sides. Each source also goes through the failures of one topic.
//   - contents: each message format, and Kafka's tiered topics, compacted transactions, large batches and quotas.
//   - topic_failures: a topic that is recreated, emptied, damaged or compacted too early on the source.
//   - cluster_failures: a source that is down, denies access, is another cluster or loses records.
//   - buckets: mirrors together with tiered storage, backups and restores.
//
// Tests that are slow or start Kafka need KLAMM_SOAK=1. The applications that move by a mirror are in package clients.
//
// Start reading at copy_test.go. Package mirrortest has the helpers.
package mirror
