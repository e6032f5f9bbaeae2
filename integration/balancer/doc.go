// Package balancer tests the automatic moves of replicas on the real binary.
//
// The files test:
//
//   - repair: a broker that is killed and never returns, also in the production profile and under Java's and librdkafka's load.
//   - returns: what a broker keeps when it returns after the balancer has replaced its replicas.
//   - plans: a new broker, a disk that fills, and the events that must cause no move.
//   - benchmarks: the latency of a producer during moves, and the time until the first repair.
//
// The other tests shorten the balancer's interval, which also shortens all of the balancer's waits. Start reading
// at repair_test.go.
package balancer
