// Package checkpoint encodes Kafka's small text files: the offset checkpoints of a log
// directory, and a replica's leader epoch checkpoint and partition.metadata. Epochs is
// the leader epoch history in memory (KIP-101). The package does no I/O.
package checkpoint
