// Package integration holds no code. Its subdirectories test the real binary with real clients, one
// package for each feature. docs/internals/testing.md lists them. Their tests have the build tag integration,
// and make integration runs them.
//
// A test starts its own nodes with package harness, in its own directories and on its own ports. If
// it fails, the end of each node's log is printed. A missing program, such as kcat or Java, fails
// the test with a hint on how to install it.
//
// Shared helpers are in internal: check has assertions and polling, requests builds Kafka requests,
// clustertest has administration and a producer load, rawconn is a connection without a client
// library, grouptest and txntest act as group members and transactional producers, and watchdog
// fails a test that hangs.
package integration
