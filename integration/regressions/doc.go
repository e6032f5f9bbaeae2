// Package regressions tests that klamm does not have bugs that were reported against other
// Kafka-protocol servers. A test is named after its case. Its comment says what went wrong
// elsewhere and what is correct. It covers the kind of fault, not only the reported input.
//
// Most tests share one node, and use topics and groups of their own. A test that needs a restart
// or other settings starts its own node. Requests go over a raw connection, because a client
// library would not send many of them. With KLAMM_NODE=kafka the tests run against Kafka.
//
// Cases that a client of one node cannot reproduce are tested where the fault would be:
//
//	broker/api         idle fetch sessions (B015)
//	broker/replica     a leader's responses (B026 B032 B038), the follower's
//	                   position (B042 B044), ISRs (B050 B051)
//	controller         two sessions that end at once (B057), a busy log (B087 B203),
//	                   how elections are counted (B053)
//	metadata/replay    what cannot be applied (B056)
//	metadata/snapshot  an unknown type (B081)
//	raftlog            hand-overs that fail (B062 B063)
//	storage            short writes (B221: TestShortWrite), retention by size and on a
//	                   tight volume (B150 B152)
//
// Compaction (B122 B143 B144 B146 B147 B149 B215) is tested in storage/cleaner_test.go,
// storage/cleaner_faults_test.go and integration/storage.
//
// Other packages in integration have these cases:
//
//	sim          what consumers see (B027 B047 B048), blocks of producer IDs (B134)
//	failover     nodes that are cut off or paused (B039 B041 B054 B060 B068 B113 B125)
//	quorum       voters that are removed or down (B059 B065 B066), listed and canceled
//	             reassignments (B092 B093), a lost log directory (B222), placement after a
//	             failover (B089), a recovered (B074) and a described quorum (B195)
//	replication  killed controllers (B069), a paused leader (B204 B207) or follower (B045 B105),
//	             reassignments (B090 B095 B096 B192), throttles and consumers (B185), metrics while
//	             leaders move (B201), clients in rolling restarts (B026 B027 B032 B203 B207)
//
// consumer_groups_test.go repeats the cases about groups and offsets (B036 B108 B110-B126
// B140 B191 B194) with the consumer protocol, and with share and streams groups where they apply.
//
// Security and quotas, in integration/security:
//
//	B171 B173  TestRecordedRules (topics foobar, address and name)
//	B174 B176  TestMatrix (DeleteTopics by id, AlterClientQuotas)
//	B177       TestBadClientsCostOnlyTheirConnection, and protocol/server
//	B179       TestSecretsStayInPrivateFiles
//	B180       TestCertificatesRotateUnderLoad, TestConfigChangeReplacesCertificate
//	B183 B186  TestProducerIsAnsweredAtOnceAndThenMuted, TestRatesHold
//	B188       TestSecuredClusterSurvivesFailover, whose nodes log in with the credentials from storage format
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
// B198, a health report that lists partitions as leaderless during a brief election, has no test
// here.
//
// Start reading at node_test.go, then produce_test.go.
package regressions
