// Package replication kills brokers and checks that no acknowledged record is lost or
// duplicated. It also checks what an operator sees: klamm replicas verify, klamm log
// strays, the metrics, the recorded causes of ISR and leader changes, and the losses of
// an unclean election. The tests carry the build tag integration.
//
// -kills sets the number of kills in TestLeaderKilledAgainAndAgain.
//
// Start reading at killed_test.go.
package replication
