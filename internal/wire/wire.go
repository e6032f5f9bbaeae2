// Package wire lists the tagged fields (KIP-482) that klamm adds to Kafka's messages and records.
//
// Kafka numbers its own fields from 0 without gaps and skips those that it does not know, as do
// older releases of klamm. A number needs to be unique only within one struct, and never changes.
// The subpackages define the values that several layers exchange.
//
// Most fields qualify the message that has them. Some are whole requests: routes.go declares
// those with their permissions, and call.go encodes them.
//
// The package also holds a few facts of the protocol that several layers need, and that the public
// package protocol should not export.
package wire

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Tag is the number of a tagged field.
type Tag uint32

// The fields of requests and responses, with the code that defines each value.
const (
	Liveness    Tag = 10_000 // ApiVersions and BrokerHeartbeat, in both directions: package liveness
	Backlogs    Tag = 10_001 // BrokerHeartbeat: package liveness
	LogReport   Tag = 10_100 // BrokerHeartbeat and the admin APIs that describe logs: package logreport
	LogDamage   Tag = 10_102 // BrokerHeartbeat: package logreport
	LogReached  Tag = 10_103 // BrokerHeartbeat: package logreport
	Election    Tag = 10_001 // a partition of AlterPartition and of ReadShareGroupState: package logreport
	NodeTime    Tag = 10_001 // ApiVersions: package nodetime
	Explain     Tag = 10_000 // DescribeGroups: package explain
	Page        Tag = 10_000 // DescribeCluster: package metadatapage
	PageBatches Tag = 10_001 // DescribeCluster: package metadatapage
	Problems    Tag = 10_002 // DescribeCluster: package problem
	OpenAccess  Tag = 10_000 // DescribeAcls, empty: in the request it asks, and in the response it says, that resources without ACLs are open
	Loss        Tag = 10_000 // a partition of AlterPartition: protocol/loss.go
	Transaction Tag = 10_000 // ListTransactions and DescribeTransactions: protocol/transaction_tag.go
	Proof       Tag = 10_001 // ListGroups, ListTransactions and DescribeTransactions, empty: the coordinator must prove that it leads
	Shards      Tag = 10_002 // a response to ListTransactions: broker/internal/txn/lookup.go
	Marker      Tag = 10_000 // WriteTxnMarkers and its topics: broker/internal/txn/late_markers.go
	Compaction  Tag = 10_000 // a partition of ListOffsets: broker/replica/compaction.go

	Backup          Tag = 10_100 // ListOffsets: broker/internal/backup/messages.go
	Origin          Tag = 10_100 // a topic of CreateTopics, a resource of IncrementalAlterConfigs: metadata.Origin as text
	Delegation      Tag = 10_101 // ListOffsets: broker/internal/tier/delegate.go
	RemoteReport    Tag = 10_101 // DescribeLogDirs: package remotereport
	RemoteMarker    Tag = 10_101 // BrokerHeartbeat: the 16 bytes of the store ID whose marker the broker has found
	Mirror          Tag = 10_300 // DescribeLogDirs, OffsetCommit and the requests that change topics: package mirrorstate
	GroupPositions  Tag = 10_301 // DescribeLogDirs: package mirrorgroups
	PositionChanges Tag = 10_302 // DescribeLogDirs: package mirrorgroups
	LogStarts       Tag = 10_303 // DescribeLogDirs: broker/internal/mirror/log_starts.go
	Balancer        Tag = 10_400 // DescribeLogDirs, and both APIs of reassignments: package balancerstate
	Copies          Tag = 10_401 // DescribeLogDirs: package balancerstate
	Device          Tag = 10_402 // DescribeLogDirs, empty, and each directory of its response: device.go
	Policy          Tag = 10_500 // ListPartitionReassignments: package policy
	Synced          Tag = 10_200 // a partition of ListOffsets: broker/replica/departure.go
	Restored        Tag = 10_100 // an entry of AlterClientQuotas, empty: it is from a backup, so its host need not resolve
	ScramKeys       Tag = 10_100 // an upsertion of AlterUserScramCredentials without a salted password: the stored key, then the server key

	// OldestSnapshot is an empty field of a partition in a Fetch of the metadata log. The request asks
	// for the oldest snapshot that the log continues instead of the newest, and the response confirms that.
	OldestSnapshot Tag = 10_600
)

// The fields of stored records. Package metadata/record has its own codec, hence no type.
const (
	LastEpoch Tag = 10_000 // a value in __transaction_state: package txnstate
	Retired   Tag = 10_001 // a value in __transaction_state, empty: package txnstate
	LossEpoch Tag = 10_001 // an offset's value in __consumer_offsets: package clusterstate
	Copied    Tag = 10_300 // an offset's value in __consumer_offsets, empty: a mirror has copied it
	Moved     Tag = 10_301 // an offset's value, and a share group's state: broker/coordinator/group/mirrored.go

	Cause            = 10_000 // any metadata record; it is written last, and tags must ascend
	UncleanEpoch     = 9_999  // a partition in a metadata snapshot
	FormerISR        = 9_998  // a partition in a metadata snapshot
	UncleanElections = 9_997  // a change of a partition, and a partition in a metadata snapshot
	ServedEpoch      = 9_999  // a broker's registration
	RemoteStoreID    = 9_999  // the level of klamm.remote.version
	RemoteMarked     = 9_998  // the level of klamm.remote.version
)

// Set stores the field in tags.
func (t Tag) Set(tags *kmsg.Tags, value []byte) { tags.Set(uint32(t), value) }

// Lookup returns the field's value, and whether tags have the field. The value may be empty.
func (t Tag) Lookup(tags *kmsg.Tags) (value []byte, found bool) {
	tags.Each(func(number uint32, b []byte) {
		if number == uint32(t) {
			value, found = b, true
		}
	})
	return value, found
}

// Value returns the field's value, or nil if tags lack the field.
func (t Tag) Value(tags *kmsg.Tags) []byte {
	value, _ := t.Lookup(tags)
	return value
}

// In reports whether tags have the field.
func (t Tag) In(tags *kmsg.Tags) bool {
	_, found := t.Lookup(tags)
	return found
}

// ConfirmLeaderEpoch is the partition epoch in an AlterPartition request that only asks whether
// the sender still leads (broker/internal/proof). No partition has it, so nothing changes.
const ConfirmLeaderEpoch = -1

// MaxBatchesInFlight is how many unacknowledged batches an idempotent producer may have for one partition
// (KIP-98). A log remembers as many batches of each producer, so that it recognizes every retry.
const MaxBatchesInFlight = 5

// CommandClientID is the default client ID of package admin, by which the audit log knows an operator's command.
const CommandClientID = "klamm-admin"
