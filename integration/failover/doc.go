// Package failover tests how a cluster with default timeouts replaces a host that goes
// silent or whose disk hangs, and that it raises no false alarm. The tests carry the build
// tag integration. They assert the recorded cause of each change, and log how long it took.
//
//	KLAMM_SOAK=1 go test -tags integration ./integration/failover -v
//	make stress
//
// Each node has its own network namespace, which needs root. Start reading at silent_test.go.
package failover
