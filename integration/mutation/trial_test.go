package mutation

import (
	"os"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/internal/check"
	"golang.org/x/tools/txtar"
)

const smallModule = `
-- go.mod --
module example.com/small

go 1.26
-- p/p.go --
package p

import (
	"time"

	"example.com/small/p/internal/part"
)

func Work(n int) int {
	if n < 0 {
		unused := n
		return unused * 2
	}
	for n == 0 {
		time.Sleep(time.Hour)
	}
	buffer = make([]byte, n/100_000)
	return part.Next(n)
}

var buffer []byte
-- p/internal/part/part.go --
package part

func Next(n int) int { return n + 1 }
-- p/p_test.go --
package p

import "testing"

func TestWork(t *testing.T) {
	if Work(100_000) != 100_001 {
		t.Fail()
	}
}
`

func TestOutcomesOfMutants(t *testing.T) {
	files, err := txtar.FS(txtar.Parse([]byte(smallModule)))
	check.NoError(t, err)
	r := newRunner(module{dir: t.TempDir(), path: "example.com/small"})
	check.NoError(t, os.CopyFS(r.dir, files))
	mutants := r.mutants(t, "./...")
	try := func(id string) outcome {
		return r.try(t, mutants[slices.IndexFunc(mutants, func(m mutant) bool { return m.id() == id })])
	}

	check.Equal(t, "a boundary that no test reaches", try("p/p.go:10:7:boundary"), survived)
	check.Equal(t, "a branch that no test takes", try("p/p.go:12:17:arithmetic"), notExecuted)
	check.Equal(t, "an unused variable in that branch", try("p/p.go:12:3:delete"), doesNotCompile)
	check.Equal(t, "a missing return", try("p/p.go:18:2:delete"), doesNotCompile)
	check.Equal(t, "an internal package that its parent tests", try("p/internal/part/part.go:3:33:arithmetic"), failedTests)
	if runtime.GOOS == "linux" { // Other systems do not apply the limit to mapped memory.
		check.Equal(t, "an allocation of 10 GB", try("p/p.go:17:25:arithmetic"), failedTests)
	}
	r.baselines["p"].timeout = 50 * time.Millisecond
	check.Equal(t, "an endless loop", try("p/p.go:14:6:negate"), timedOut)
}
