// Package balancer tests the automatic moves of replicas on the real binary.
//
// The files test:
//
//   - repair: a broker that is killed and never returns, also in the production profile and under Java's and librdkafka's load.
//   - plans: a new broker, a disk that fills, and the events that must cause no move.
//
// The tests shorten the balancer's interval, and with it all of its waits. Start reading at repair_test.go.
package balancer
