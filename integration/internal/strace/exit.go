//go:build integration

package strace

import (
	"fmt"
	"strings"
)

// killedFlag is Linux's PF_SIGNALED. A thread gets it when another thread exits the process.
const killedFlag = 0x400

// ShowsExit reports whether stat, the content of /proc/PID/stat, is that of a process that has
// exited. Its main thread is usually a zombie then. But if strace delays a call of the main thread,
// it holds the killed thread in a tracing stop until the delay is over.
func ShowsExit(stat string) bool {
	var (
		state        string
		other, flags int64
	)
	afterName := stat[strings.LastIndexByte(stat, ')')+1:]
	_, err := fmt.Sscan(afterName, &state, &other, &other, &other, &other, &other, &flags)
	return err == nil && (state == "Z" || state == "t" && flags&killedFlag != 0)
}
