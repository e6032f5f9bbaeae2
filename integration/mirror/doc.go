// Package mirror tests mirrors as an operator uses them, with real sources.
//
// The files test:
//
//   - copy: what a mirror copies from klamm, and what a mirrored topic refuses.
//   - promotion: promote and failover, and what clients do afterwards.
//   - sources: klamm and Kafka 4.4, 3.9 and 2.1 as sources. Java, librdkafka and franz-go read the same
//     records from both clusters after kills on both sides. Each source also goes through the failures of one topic.
//   - contents: each message format, and Kafka's tiered topics, compacted transactions, large batches and quotas.
//   - topic_failures: a topic that is recreated, emptied, damaged or compacted too early on the source.
//   - cluster_failures: a source that is down, denies access, is another cluster or loses records.
//   - buckets: mirrors together with tiered storage, backups and restores.
//
// All but the first two need KLAMM_SOAK=1. The applications that move by a mirror are in package clients.
//
// Start reading at copy_test.go. Package mirrortest has the helpers.
package mirror
