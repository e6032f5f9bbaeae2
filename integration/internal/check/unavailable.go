package check

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// UnavailableAttribute is the attribute (testing.T.Attr) with which a test says that this machine lacks
// something that the test needs, such as root or a program. Its value names what is missing.
const UnavailableAttribute = "unavailable"

// CountsUnavailableVariable is set in the environment by make soak, which reports the unavailable tests itself.
const CountsUnavailableVariable = "KLAMM_COUNTS_UNAVAILABLE"

// SkipUnavailable skips a test because this machine lacks something that the test needs, such as root.
// make soak then reports the test's part as incomplete. A test that does not apply calls t.Skip instead.
func SkipUnavailable(t testing.TB, format string, args ...any) {
	t.Helper()
	t.Skip(markUnavailable(t, fmt.Sprintf(format, args...)))
}

// FailUnavailable is like SkipUnavailable, but fails the test. It is for a program that the gate installs,
// because a skipped test would go unnoticed there.
func FailUnavailable(t testing.TB, format string, args ...any) {
	t.Helper()
	if os.Getenv(CountsUnavailableVariable) != "" {
		// A failure would also fail the parent tests, and so hide whether they have failed by themselves.
		SkipUnavailable(t, format, args...)
	}
	t.Fatal(markUnavailable(t, fmt.Sprintf(format, args...)))
}

// markUnavailable returns the reason. It leaves a test that has already failed unmarked, so that the
// failure counts.
func markUnavailable(t testing.TB, reason string) string {
	if !t.Failed() {
		firstLine, _, _ := strings.Cut(strings.ReplaceAll(reason, "\r", ""), "\n")
		t.Attr(UnavailableAttribute, firstLine)
	}
	return reason
}
