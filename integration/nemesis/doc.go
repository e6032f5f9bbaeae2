// Package nemesis injects faults into clusters under load, and checks the clients'
// histories with package history. Each call of register describes one scenario. The scenarios from
// 101 on are controls: they cause damage on purpose, and pass only if the checker detects it.
//
// The default cluster has three controllers and three brokers in separate network
// namespaces, and a topic with eight partitions, three replicas and
// min.insync.replicas=2. franz-go and librdkafka each run idempotent and plain
// producers, and assigned and group consumers. Another client creates and deletes
// topics.
//
// After each scenario, world.end heals all faults and waits for replicas and consumers
// to catch up. The history must have no anomaly, and no idempotent producer may have
// given up a record. The set of topics must match the acknowledged creations and deletions,
// metadata and replicas must be identical, and leaders must have come from the ISR with rising
// epochs.
//
// Scenario 23 adds transactional producers, a copier and read_committed consumers on
// two more topics, with a history of their own (transactions_test.go). Scenario 24 adds
// three groups whose members record what they own and commit (storm_test.go), and
// scenario 30 a share group on the default topic (share_test.go). Scenarios 53 to 56 tier
// their topics to MinIO (tier_test.go), and also check the bucket (bucket_test.go). Scenarios
// 57 to 65 run the balancer on five brokers (balancer_test.go), 60 to 65 under every pair of
// six faults (balancer_pairs_test.go).
//
//	go test -tags integration -v -timeout 2h ./integration/nemesis -scenario all
//
//	-scenario short|stated|all|NAME,...  names or numbers; `make nemesis` runs stated
//	-duration 45s                        how long faults are injected
//	-seed N                              repeats an earlier run's random choices
//	-rate 100                            records per second and producer
//	-keep DIR                            keeps directories, logs and histories
//
// To add a scenario, call register as leader_test.go does. Its run function is called
// under load. It must control nodes through the world (kill, stop, start, freeze, thaw,
// wipe), so that world.heal can undo the faults, and take randomness only from w.rand.
// Further checks go into the scenario's run function, or into its function named "then", which is
// called after healing and before the nodes stop.
//
// Start reading at nemesis_test.go, then world_test.go and leader_test.go.
package nemesis
