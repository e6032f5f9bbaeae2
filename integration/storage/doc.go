// Package storage tests what a node keeps on its disks.
//
// The files test:
//
//   - kill: one node that is killed repeatedly under load. -kills sets how often, and -kill-seed
//     repeats a run.
//   - aged: the memory of a node with much stored data, and what it reads to start, recover and truncate.
//   - kafka_formats: Kafka's dump tool and broker read klamm's files.
//   - compaction: the log cleaner, against Kafka's, across replicas and on __consumer_offsets.
//   - healing: damaged replicas are repaired, and a replica that is damaged or on a full disk hands
//     over its leadership. Only a leader decides where a log begins.
//   - mistakes: an operator's wrong directories, roles and voters, unmounted and lost volumes, and
//     restored copies. However often a node is started, it must not treat missing data as a new
//     cluster. Every record must be back once the mistake is undone. The tests also run the repair
//     procedures of docs/reference/quorum.md and docs/operate/runbook.md.
//
// The part "production" of make soak selects the tests whose names start with TestCompaction or
// TestHealing. Two longer runs:
//
//	go test -tags integration ./integration/storage -v -timeout 1h -run TestKillUnderLoad -kills 500
//	go test -tags integration ./integration/storage -v -timeout 1h -run TestCleanerBenchmark -gib 2
package storage
