// Package distance tests that replicas catch up and procedures complete while writes never pause,
// on real nodes with network latency between them.
//
// The files test:
//
//   - links: that the delay is real, which is the control for the other tests.
//   - isr: when a follower joins the ISR.
//   - moves: a rolling restart, a reassignment, a decommission and a repair, and a slow sync during a move.
//   - voters: the replacement of a voter, and how a broker finds the new one.
//   - copies: recovery points and the promotion of a mirror.
//
// The tests with a delay need root and /dev/net/tun, and are skipped without them. Start reading at helpers_test.go.
package distance
