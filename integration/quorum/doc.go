// Package quorum tests the controllers and their metadata log.
//
// The files test:
//
//   - voters: adding and removing voters (KIP-853) with klamm's and Kafka's tools, under load,
//     during kills and after the loss of a disk. Also controllers that manage their own membership
//     in the quorum.
//   - roles: clusters with dedicated controllers, whose brokers fetch the metadata.
//   - inspection: klamm cluster quorum status, klamm metadata recover and the commands that read metadata,
//     on running clusters, stopped nodes and single files.
//   - metadata: klamm's metadata log, compared with Kafka's after the same requests, as Kafka's
//     dump tool and metadata shell print it. The tests also move directories between klamm and
//     Kafka. IDs, times, offsets and epochs are replaced by names in the order of their appearance,
//     so references must still match.
//   - decisions: the controller's responses and records in a three-node cluster, compared with
//     those of Kafka 4.4.0. Node 1 is the controller, so either or both of the other brokers can be
//     down. Requests go through a broker or directly to the controller (KIP-919). Leader and
//     partition epochs are compared as they are. decisions_differences_test.go explains the
//     intended differences. The test also fails if an intended difference has disappeared.
//
// Kafka's side is recorded in testdata. To record it again:
//
//	go test -tags integration ./integration/quorum -run 'TestRecords|TestThreeNodes' -record
//	KLAMM_NODE=kafka go test -tags integration ./integration/quorum -run 'TestDecisions|TestDirectories|TestQuorum$' -record
package quorum
