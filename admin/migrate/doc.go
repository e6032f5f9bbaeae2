// Package migrate moves a node from Apache Kafka to klamm in place, and back.
//
// CheckCluster and CheckFiles list the blockers. Node converts the directories of a stopped
// Kafka node, and Revert those of a stopped klamm node. Only a controller's metadata log needs
// converting: brokers of both kinds use the same files.
//
// # Node
//
// Kafka and klamm controllers cannot form one quorum, so all voters move together. Each voter
//
//  1. replaces the content of quorum-state with the state of the migration, which neither Kafka nor
//     klamm starts on. Its log is now frozen, and it publishes the log's position on its controller
//     listener. This is the voter's offer;
//  2. collects the offers of all voters, which must name the same voters. The log that is most
//     up to date by Raft's rule has every committed record;
//  3. stages a copy of that log with a new Raft store, whose term is the highest epoch offered;
//  4. waits until all voters have staged the same metadata;
//  5. moves Kafka's files to a backup, and the staged files into their place, quorum-state last.
//
// A majority of the offers would include every committed record too. All offers are required for
// two reasons. The plan is then a function of immutable inputs, and needs no consensus. Also,
// brokers could learn an epoch above klamm's from a Kafka voter that was still running.
//
// Each step ends with an atomic write of the state, and is repeated after a crash.
//
// # Revert
//
// Revert needs no other node. It appends the entries of the Raft store to the metadata log, so
// that the voters' logs are a valid Raft state, and leaves the election to Kafka. A reverted
// node cannot vote for klamm, so the two kinds of quorum never both have a majority. The backup
// is not restored: that would forget leader epochs and producer IDs that brokers have used.
//
// Start reading at node.go, then agreement.go.
package migrate
