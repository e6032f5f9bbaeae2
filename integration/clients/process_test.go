//go:build integration

package clients

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
)

// process is a member of a group that is a program.
type process struct {
	*harness.Process
	end func(*harness.Process, time.Duration)
}

// start starts a program that prints a record a line.
func start(t *testing.T, m membership, parse func(line string) (record, bool), end func(*harness.Process, time.Duration), name string, args ...string) *process {
	t.Helper()
	return &process{harness.StartProcess(t, filepath.Base(name), append([]string{name}, args...), func(line string) {
		if r, ok := parse(line); ok {
			m.took(r)
		} else {
			t.Errorf("%s printed %q", filepath.Base(name), line)
		}
	}), end}
}

func (p *process) leave() { p.end(p.Process, patience) }

// How a program is asked to leave.
var (
	byTerm  = (*harness.Process).Terminate
	byInput = (*harness.Process).End
)
