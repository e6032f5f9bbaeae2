// Package overload tests that clients alone cannot get a node fenced or killed, and that service returns
// when they stop. The nodes run in cgroups that the tests make below their own, which needs root. A steady
// application writes beside each overload, and checks its records afterwards.
//
// The tests only log their figures; the group overload of make compare measures the same loads. They need a quiet
// machine, because a storm's clients must have the CPU time to log in within their own timeout.
//
//	KLAMM_SOAK=1 go test -tags integration -v ./integration/overload
//
// Start reading at overloads_test.go.
package overload
