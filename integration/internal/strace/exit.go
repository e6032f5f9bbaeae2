//go:build integration

package strace

import (
	"strconv"

	"github.com/klamm/klamm/integration/internal/check"
)

// killedFlag is Linux's PF_SIGNALED. A thread gets it when another thread exits the process.
const killedFlag = 0x400

// ShowsExit reports whether stat, the content of /proc/PID/stat, is that of a process that has
// exited. Its main thread is usually a zombie then. But if strace delays a call of the main thread,
// it holds the killed thread in a tracing stop until the delay is over.
func ShowsExit(stat string) bool {
	const stateField, flagsField = 0, 6
	fields := check.StatFields(stat)
	if len(fields) <= flagsField {
		return false
	}
	state := fields[stateField]
	flags, err := strconv.ParseInt(fields[flagsField], 10, 64)
	return err == nil && (state == "Z" || (state == "t" && flags&killedFlag != 0))
}
