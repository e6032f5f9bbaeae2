// Package replication tests that a cluster neither loses nor duplicates an acknowledged record
// while brokers are killed, restarted and given other replicas. Durations are logged with -v, and
// not asserted.
//
// Files without a prefix kill leaders (-kills times) and check what an operator sees: klamm
// partition verify, klamm storage log strays, the metrics, the recorded causes of ISR and leader changes,
// and the losses of an unclean election. The other files test:
//
//   - cluster: three combined nodes whose leaders and controllers are killed or paused, and
//     reassignments with Kafka's tools. The replicas' logs must be equal byte for byte.
//   - moves: throttled reassignments (KIP-73), and moves between log directories (KIP-113), also
//     with crashes and with logs that Kafka wrote.
//   - rolling: rolling restarts, leader changes and reads from the nearest replica, with three
//     client libraries at their default settings. Applications must see no error. -partitions sets
//     the size of TestStopsOfManyPartitions, and -suite adds franz-go's own tests.
//   - waits: a broker that is down does not delay the requests and commands that wait for the
//     cluster.
//
// Start reading at killed_test.go.
package replication
