// Package mixed tests clusters of klamm and Apache Kafka nodes under load: failover
// between both kinds of broker under either kind of controller, and migration one
// broker at a time. The tests carry the build tag integration.
//
// Every record from franz-go and librdkafka must be stored once, in order, at its
// acknowledged offset. Consumed records must not change, and the replicas' files must
// be identical.
//
// Transactions span both kinds of broker, stay open while a directory changes kind, and
// leave the same records in __transaction_state on both.
//
// Consumer, share and streams groups move between both kinds of coordinator, also in the
// middle of a rebalance and after compaction. group_log_test.go compares the bytes that
// both write to __consumer_offsets and __share_group_state.
//
// -controllers sets the number of Kafka controllers. The default is one, because JVMs
// start slowly.
//
// Start reading at killed_test.go, then load_test.go.
package mixed
