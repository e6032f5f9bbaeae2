// Package share runs a broker's part in share groups (KIP-932), except for their membership.
// broker/api has the wire format of client requests. Packages sharestate and inflight have the
// state machines.
//
// The share coordinator's side:
//
//	service.go        runs the shards of __share_group_state
//	state_client.go   sends operations to local and remote share coordinators, with retries
//	state_wire.go     translates between operations and the five share state APIs
//	offsets.go        reads the start offsets and the lag of share partitions
//	summaries.go      reads the start offsets alone, for the lag metrics
//
// The partition leader's side:
//
//	session.go        share sessions, and the share partitions that each group has loaded
//	session_limits.go limits all share sessions together
//	fetch.go          acquires records from a session's partitions, or waits for them
//	partition.go      a share partition: its in-flight records, its waiters and its pending write
//	partition_run.go  loads its state, writes its changes and expires its locks
//	memory.go         limits the memory of all share partitions together
//	dead_letters.go   writes records to the group's dead-letter topic (KIP-1191)
//	record_source.go  reads the records that dead letters copy
//
// A share partition has one write in flight, and the next write carries all changes that were made
// meanwhile. An acknowledgement is confirmed when its write is committed. A share partition whose
// write fails permanently is unloaded, and the next fetch loads the durable state again. A group's
// share partitions are also unloaded when its last session on the broker closes.
//
// Goroutines: Run owns the shards, the two batchers, one goroutine per share partition that has
// locks or changes, with one more for its dead letters, and one per initialization. Service.mu is
// taken before partition.mu. Neither is held during I/O.
//
// integration/oracle/differences.md lists the differences from Kafka.
//
// Start reading at Session.Fetch, then partition.run.
package share
