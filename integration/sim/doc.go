// Package sim runs whole clusters in memory under random faults, and checks invariants
// after every step. A failed run leaves its history in a file, and prints the command that repeats it.
//
//	scripts/sim -trace /tmp/histories 171 172     # writes 171.txt and 172.txt
//	scripts/sim -shrink 171                       # prints the faults that a failing seed needs
//	scripts/sim test ./integration/sim -run Pairs # go test; -args -all-cores uses one process for each core
//	make sim                                      # 10,000 seeds, then the mutations that they must catch
//
// Scripted runs cover known ways to lose a record (testdata/scenarios) and combinations
// of restarts (testdata/cells). -rewrite updates both.
//
// # What runs
//
// A broker is what broker/role builds from a server.properties (settings_test.go), on a
// host.Platform of the simulation (broker_test.go). The controller and the metadata replay are
// production code too, and all exchange encoded requests. Raft is raftlog/memlog, the disk is
// storage/vfs.Mem, and the network is simulated. Only the seeds of TestRaft and TestServer run
// raftlog and the listeners. All nodes share the clock of testing/synctest.
//
// The driver takes one event, waits until all goroutines block, and draws the delays of the messages that they have
// sent. A busy loop panics with all stacks, once the run has allocated 4 GiB or a step has taken a minute of CPU time.
//
// Each seed picks its own kinds of fault, because varied runs find more bugs. After 20
// to 45 s all faults are healed. Within five simulated minutes all brokers must be
// unfenced, all reassignments complete, and all replicas in sync and equal.
//
// Each seed also draws the network latency between its nodes, with round trips of up to 2, 30 or 100 ms. In the healed
// cluster, the farthest follower of a partition is restarted or moved under steady writes, and must be in the ISR
// again before the writes stop (invariant 28).
//
// # Replay
//
// scripts/sim builds with an overlay of Go's runtime (integration/internal/seeded), with which the seed also decides the order
// of goroutines, timers, selects and maps. Two runs of a seed with the same source then have the same history, on any
// machine of that architecture and under any load (TestReplay). A history has every step, the checksum of every message,
// and the product's log. Plain go test and the race detector use the stock runtime. There runs vary, nothing is
// interrupted, and no write hangs.
//
// Any change of the product changes the histories, so a seed is no regression test. Keep a finding as a script or a package
// test. A commit that narrows a check names the seed and the commit at which it failed. An exception rests on what the
// test did, and never on the product's word alone.
//
// Faults, load and delays draw from separate streams, and each fault has a number. -without 2,5 omits faults, and -shrink
// does that for each in turn. The order of goroutines still changes, so a fault that -shrink keeps may only affect the timing.
//
// # Interruptions
//
// Until the faults end, the product's work takes time in the random seeds and the pairs. Each run draws how often a
// goroutine yields or sleeps before a lock, and how long a sync takes. A crash can therefore fall between a write and its sync.
// A killed process leaves its unsynced writes unsynced. Most checks of the replicas wait until no goroutine is interrupted.
//
// Random seeds also fail a write, a sync or a whole log directory. The broker exits if its metadata log is in that
// directory, and is restarted in any case. While such a broker runs, or a broker's write hangs, the checks do not read its logs.
//
// # What is checked
//
// The checks cover invariants 1 to 12 of invariants.md. Also, applied
// metadata must be on a majority of the voters, a broker must leave every ISR and ELR after an unclean shutdown
// (KIP-966), and a leader must append only in its own epoch.
//
// In every third seed the brokers ping each other, and the controller evicts silent brokers before their sessions
// expire. An eviction must leave each partition a leader and min.insync.replicas.
//
// Invariant 1 applies to the topics named safe…, which have three replicas,
// min.insync.replicas=2, an idempotent producer and a consumer. Topics named wild… may
// lose records. Power is cut at only one broker, and not in runs that kill others or
// cancel reassignments, since two such faults exceed the guarantee. With
// flush.messages=1 it is cut anywhere. In a third of the seeds with flush.messages=1, a broker syncs the whole volume
// even if only one log needs a sync.
//
// # Dynamic configs and directory moves
//
// Every seed changes dynamic configs of one broker or of all: fetchers, cleaners, throttles, the
// defaults of topics and cordoned directories. The logs and directories of the healed cluster must
// have the configs in the metadata.
//
// In two seeds of five, brokers have two log directories, and the load starts and cancels moves
// between them. In the healed cluster all moves must end, and the controller must know the directory
// of each replica.
//
// # Pairs of faults
//
// TestPairs plays every ordered pair of crash, power loss, wiped disk, missing partition
// directory, changed byte, full disk, freeze, isolation, reassignment, a jump of the clock, a late
// config and a changed digit in a checkpoint, on one broker and on two, with and without an earlier crash of all
// brokers. Afterwards it elects each of those brokers. It checks invariant 15, and invariant 1 for the log start
// offset. It reads the segment files itself to learn which records a fault has destroyed. Without -pair-rounds it
// plays a sample. A jump of the clock affects a node's logs, its retention and the time that it reports to others.
//
// # Steps of a move
//
// TestEveryStepOfAMove stops each node that a reassignment or a decommission involves at each of its
// steps: cleanly, by a power cut, and for ever.
//
// # Transactions
//
// Every eighth seed, or each with -transactions, adds producers of both transaction
// protocols, with transactional offsets. They abort, pause and crash, and their requests
// and the markers arrive late. The cleaner compacts their topic, __consumer_offsets and
// __transaction_state meanwhile. Acknowledgements, read_committed consumers, stable
// offsets and the logs of all replicas must agree on the outcome of each transaction, and
// none may stay open in the healed cluster. The old protocol has no defence against a
// late EndTxn or TxnOffsetCommit, so its producers start a new epoch after such a request times out.
//
// # Group members
//
// Another eighth of the seeds, or each with -members, adds one group with dynamic and static
// members of the consumer protocol and, in most seeds, classic members. They join, leave,
// crash, pause beyond their session and lose responses, so the group also changes its type.
// No partition may have two owners, and no committed offset may go back, although former
// owners repeat their commits. In the healed cluster every partition must get an owner.
//
// A member owns a partition only until the coordinator may have removed it. It ignores a deposed coordinator, which
// cannot know that its successor has expired a session. A classic heartbeat does not revive an expired session,
// because a coordinator that is loading accepts any heartbeat. The protocols have no defence against a late request
// that reports fewer partitions, so a member whose request may still arrive gives up its partitions and its member ID.
//
// A member that leaves does not return with its member ID. If it did so before the next
// assignment, it would get its old epoch again, and its delayed commits would be valid, as in Kafka. For the same
// reason, a member repeats no commit of a revoked partition while it still has that commit's epoch.
//
// # Share groups
//
// Yet another eighth of the seeds, or each with -shares, adds a share group whose members accept and release records,
// disconnect, and pause beyond their locks. A record whose acceptance was confirmed may not be delivered again, except
// by a leader that has yet to learn of its successor. In the healed cluster every record must be accepted, unless it
// may have used up its deliveries.
//
// # Tiered storage
//
// The seeds from 1,000,000,000 on (TestTiered) tier the clients' topics to a bucket whose requests
// are slow, lost, repeated or late. They add frozen brokers, wiped disks, retention, DeleteRecords,
// and turning tiering off and on. Every offset from the log start offset on must be in some tier,
// and that offset may rise only by retention or deletion. The newest manifest's objects must exist,
// no other object may remain in the healed cluster, and no object key may be written with two different contents.
//
// The checks tolerate two limitations. A partition without records can keep a fence, the empty manifest with which a
// leader fences its predecessors (package remote). A topic whose deletion no broker has seen keeps its objects, if
// health reports it as unknown.
//
// TestTieredHistories has random unclean elections. Scripted failures are in tier_failures_test.go and
// tier_lost_manifests_test.go.
//
// # Backup
//
// The seeds from 2,000,000,000 on (TestBackup) have the same faults, and take recovery points with
// small objects. They add transactions, untiered topics, and a compacted topic with tombstones. Each
// point is read, and must have the committed records at their offsets, or a compacted partition's
// state at its end. An atomic point must have all that was committed before its time, each
// transaction wholly or not at all, and no committed offset without its records. The oldest point must stay intact.
// The healed cluster must get an atomic point, and keep no unused object.
//
// The brokers then restore one point into new topics while they are killed and frozen, and a
// consumer must get exactly its records. backup_failures_test.go has scripted failures.
//
// # Mirrors
//
// The seeds from 3,000,000,000 on (TestMirror) run two clusters, each with its own faults, and cut the
// links between them. The source has the usual load with transactions, and also DeleteRecords and unclean
// elections that lose copied records. The target mirrors it, while its own clients keep trying to write, with
// the same producer IDs. Even seeds fail over amid the faults. In odd seeds, each partition must catch up or stop once
// the faults have ended, and is then promoted under new faults. The checks cover invariants 16 to 20 and 29. Package
// admin cannot use the simulated network, so mirror_close_test.go performs the steps of that package with package
// mirrorgroups. Few seeds make the source rewrite copied records unnoticed, so mirror_rewrite_test.go scripts that case.
//
// Consumer groups and a share group advance on the source, and delete the input that they have processed. One group
// makes a trial commit on the target, and then continues on the source. Some seeds add share consumers, or long
// transactions that overlap, during which the mirror's initial copy must end. After a promotion, every group must have
// the same offsets as on the source. After a failover, a group's offset must be within the log, and the target must
// have the output that the group produced before that offset. At all times, the target must likewise have the output
// for the records below an input's log start offset. The exceptions are a reported gap, and a group or a conflict that
// is newer than the group offsets in the mirror's last status.
//
// # The balancer
//
// The seeds from 4,000,000,000 on (TestBalancer) have four to seven brokers, some with racks, and
// klamm.balancer.mode=full with a replacement delay of seconds. They add long outages, a broker that is lost, failures
// at the start of a move, and power losses at its completion. In half of them, an operator also reassigns partitions.
// Every committed record is checked against invariants 21 to 23. After the faults, the lost broker must be replaced in
// each partition that has a leader and another replica, unless an operator is reassigning it. The lost broker returns
// if a partition needs it, and in half of the other runs. The balancer must then stop moving replicas (invariant 24).
// In two of seven seeds, the brokers have small disks, and one of them is short of space.
//
// TestBalancerPairs plays the pairs of faults with the balancer, and the balancer's moves decide the timing of half of
// the second faults. balancer_failures_test.go has scripted failures.
//
// # Outages
//
// The seeds from 5,000,000,000 on (TestOutages) cut the power of all nodes four times, and each log's unsynced data is
// written back to disk at different moments. Transactional producers, a share group and two groups that ignore leader
// epochs continue across the cuts. The checks cover invariant 27, and that the brokers list each lost record. In every
// fourth seed only the clients' topics are in flush mode: nothing may then be lost or reported, and a broker may stay
// down.
//
// # Sick brokers
//
// In the seeds from 6,000,000,000 on (TestSickBrokers), one disk or all disks are slow for a minute, or a firewall
// stands between one broker and some of its peers, in one direction. Half of them have no other fault. Only a broker
// that is at fault may then be evicted, and it must stay out of the ISRs that can do without it.
//
// # Remedies
//
// The seeds from 7,000,000,000 on (TestRemedies) check invariant 31. Producers write with acks=1 to partitions with two or three
// replicas, while topics are created and deleted. In each episode, up to three faults are aimed at a broker: a short cut,
// repeated pauses, a hanging disk, a stall of all disks, a stop, a kill, or followers that leave and return throttled.
//
//   - An early change of the leader may lose only the records that were in flight when the fault began, or were written since.
//   - Seven seconds after the last fault, every partition with a follower that keeps up must have its second copy, even during a hold.
//   - A leader whose write hangs twice as long as any of its peers' writes must hand over.
//   - A new partition must not begin on an evicted broker, if another replica can lead it.
//   - A broker must list the records that it has acknowledged alone in the ISR and has lost, unless it was killed.
//
// # The real Raft
//
// The seeds from 8,000,000,000 on (TestRaft) run controllers and one observer as a node runs them (internal/node/quorum):
// raftlog with hashicorp/raft, the metadata follower, and the listeners. They have no brokers. Their connections are byte
// streams (integration/internal/simnet), and a journal on the simulated disk replaces Bolt (integration/internal/raftstore).
// A quorum is static, dynamic or self-managed, and snapshots are frequent. The faults include power cuts at a sync,
// one-way cuts, resets, hanging and failing disks, and corrupt entries. Meanwhile an operator wipes, adds and removes voters.
//
//   - No two stores hold different entries with the same index and term.
//   - A published batch is on the disks of a majority, with the term of its decision (invariants 9 and 11).
//   - Images at the same offset are equal (invariant 8), and no acknowledged change is lost.
//   - A leader refuses a wiped voter to whose earlier disk it has replicated.
//   - A node exits only if the test has given it a reason.
//   - After the faults the quorum returns, the operator's procedure ends, and all nodes catch up. The other voters must
//     then replace a leader that stops, dies, receives nothing, or whose disk hangs or fails.
//
// A voter is wiped only after all founders have had metadata, because an empty majority may found a new quorum. All
// voters must also have the last membership, because a voter refuses its vote to a node of which it has never heard.
//
// # Servers and clients
//
// In the seeds from 9,000,000,000 on (TestServer), three combined nodes open real listeners on
// integration/internal/simnet, with small limits, turns, SASL/PLAIN, an authorizer, a quota and sometimes TLS.
// Brokers replicate and send heartbeats with protocol/client. Each fault is a client: it sends invalid,
// unauthorized or half-sent requests, reads slowly or never, floods, reconnects, or is reset at any byte.
//
// Responses must arrive in order and match their requests. A well-behaved client may lose its connection only
// to a documented limit that the test has reached (invariant 13). No broker may be fenced or leave an ISR, even
// if a round of turns outlasts its session (invariant 30). Afterwards all memory, connection counts, turns,
// listings and file regions must be released, and a new client must be served. A node then shuts down among its
// clients. A round of turns takes a fixed time, because the real pacer measures the process's CPU time.
//
// # Disk errors
//
// In the seeds from 10,000,000,000 on (TestDiskErrors), file operations of every kind return EIO, ENOSPC or EMFILE. The
// seed draws among the product's call sites, and prefers rare ones. These seeds also damage files, report full volumes,
// limit the descriptors, delete records, trim the metadata log, write compressed batches, and search by time.
// A broker whose directories stay online must pass all checks. After a directory has failed, its untiered safe
// replicas must return with all records below their high watermarks. Damaged records must be repaired.
// Errors on all replicas can lead to an unclean election of a safe partition. A commit of the old transaction protocol
// that no reader has seen may then end as an abort.
//
// Start reading at driver_test.go and world.run, then faults_test.go, check_test.go, records_test.go,
// groups_test.go, team_test.go, ledger_test.go and script_test.go.
package sim
