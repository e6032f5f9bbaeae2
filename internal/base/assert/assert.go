// Package assert checks invariants in test builds. A release contains no assertion, so an assertion costs it
// nothing, and cannot end its process.
//
// The build tags assertions, seeded (scripts/sim) and race (go test -race) each turn the assertions on. The tag
// noassertions turns them off again, which shows whether a test detects a bug by its own checks.
//
// A function with assertions begins by returning unless IsEnabled is set. The compiler then removes the rest:
//
//	if !assert.IsEnabled {
//		return
//	}
//	if start > end {
//		assert.Failf("%s starts at %d, above its end %d", path, start, end)
//	}
//
// Assert only what the code itself has computed. Requests and files can hold anything, and tests damage both.
package assert

import (
	"fmt"
	"runtime/debug"
)

// Failf ends the process with a message that should have the values that contradict each other. It takes no
// condition, because its arguments would then be allocated for an assertion that holds.
func Failf(format string, args ...any) {
	if !IsEnabled {
		return
	}
	message := fmt.Sprintf("assertion failed: %s\n\n%s", fmt.Sprintf(format, args...), debug.Stack())
	// A panic in the caller's goroutine would run its deferred functions. One of them may wait for a lock that the
	// caller holds, or recover, and the message would never appear.
	go func() { panic(message) }()
	select {}
}
