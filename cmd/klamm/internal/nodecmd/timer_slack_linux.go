package nodecmd

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	defaultTimerSlack = 50 * time.Microsecond // Linux's
	timerSlack        = time.Millisecond      // the resolution of Go's timers anyway
)

// raiseTimerSlack lets the kernel end the runtime's short sleeps late. A busy node's monitor
// thread otherwise wakes every 70 µs, which takes up to a tenth of the CPU time. A slack
// that the operator has set, as with systemd's TimerSlackNSec, stays.
func raiseTimerSlack() {
	if slack, _ := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); time.Duration(slack) == defaultTimerSlack {
		// It fails in a build with cgo, which then only lacks the saving.
		_, _, _ = syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0)
	}
}
