// Package regressions holds public bugs of servers that speak Kafka's protocol, one
// test each: what a client saw there must not be seen here. A test is named
// after its case and what it is about; its comment says what went wrong
// elsewhere and what is right. It stands for a kind of fault, not for the one
// input.
//
// The tests talk to the real binary, most of them to one node that the package
// starts and all share, with topics and groups of their own; those that restart
// a node or need settings start another. Requests are written byte by byte
// where a client library would not send them. They carry the build tag
// integration, and `make integration` runs them.
//
// KLAMM names the binary (default: bin/klamm of the checkout). With
// KLAMM_NODE=kafka the tests are about an Apache Kafka: see package harness.
//
// Cases that a client of one node can not show are tested where the fault would be:
//
//	broker/api         idle fetch sessions (B015)
//	broker/replica     a leader's responses (B026 B032 B038), the follower's
//	                   position (B042 B044), in-sync sets (B050 B051)
//	controller         two sessions that end at once (B057), a busy log (B087 B203),
//	                   how elections are counted (B053)
//	metadata/replay    what can not be applied (B056)
//	metadata/snapshot  an unknown type (B081)
//	raftlog            hand-overs that fail (B062 B063)
//	storage            short writes (B221: TestShortWrite), retention by size and on a
//	                   tight volume (B150 B152)
//
// Compaction (B122 B143 B144 B146 B147 B149 B215) is tested in storage/cleaner_test.go,
// storage/cleaner_faults_test.go and integration/storage.
//
// Among packages of integration, sim looks at what consumers see (B027 B047 B048) and
// at blocks of producer ids (B134); partitions has nodes cut off and stopped (B039 B041
// B054 B060 B068 B113 B125); voters has controllers removed and away (B059 B065 B066);
// cluster has controllers killed (B069), a leader stopped (B204 B207), a follower that
// is frozen (B045 B105), and reassignments (B090 B095 B096 B192); moves has throttles,
// which consumers do not feel (B185); decisions has
// reassignments listed and cancelled (B092 B093), a lost log directory (B222), and
// placement after a change of the controller (B089); inspection has a quorum recovered
// (B074) and described (B195); replication looks at metrics while leaders move (B201);
// rolling has clients at work meanwhile (B026 B027 B032 B203 B207).
//
// consumer_groups_test.go repeats the cases about groups and offsets (B036 B108 B110-B126
// B140 B191 B194) with the consumer protocol, and with share and streams groups where they apply.
//
// Security and quotas:
//
//	B171 B173  authorization: TestRecordedRules (topics foobar, address and name)
//	B174 B176  authorization: TestMatrix (DeleteTopics by id, AlterClientQuotas)
//	B177       security: TestBadClientsCostOnlyTheirConnection, and protocol/server
//	B179       secrets: TestSecretsStayInPrivateFiles
//	B180       security: TestCertificatesRotateUnderLoad, TestConfigChangeReplacesCertificate
//	B183 B186  quotas: TestProducerIsAnsweredAtOnceAndThenMuted, TestRatesHold
//	B188       security: TestSecuredClusterSurvivesFailover, whose nodes log in as formatted
//
// Transactions, in transactions_test.go:
//
//	B017 B018  TestAbortedRangesAreSortedAndOnlyForReadCommitted
//	B020       TestAbortAddsExactlyOneMarker
//	B128       TestLateRequestsDoNotAffectTheNextTransaction
//	B129       TestBatchAfterItsTransactionIsRefused
//	B131 B132  TestUnwritableStateTopicUsesNoEpochsAndKeepsNoIDs
//	B135       TestDecisionsCompleteWhileTheCoordinatorMoves
//	B137       TestCommitAfterTheTimeoutIsFenced
//	B138       TestEmptyAbortRightAfterACommitDoesNotFence
//	B140       TestTransactionalOffsetsAreAcceptedDuringARebalance
//	B141       TestTransactionWithOldTimestampsSurvivesProducerExpiry
//
// B198 needs reports of health, which are missing.
//
// Start reading at node_test.go, then produce_test.go.
package regressions
