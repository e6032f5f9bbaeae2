//go:build linux

package stage

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
)

func TestReportKeepsResultsAndFailures(t *testing.T) {
	var out strings.Builder
	r := &report{out: &out}
	check.NoError(t, r.read(strings.NewReader(`go test -json
{"Action":"build-output","Output":"a.go:1: undefined: x\n"}
{"Action":"output","Package":"good","Test":"TestA","Output":"seed 1\n"}
{"Action":"output","Package":"bad","Test":"TestB","Output":"=== RUN   TestB\n"}
{"Action":"output","Package":"bad","Test":"TestB","Output":"    b_test.go:1: a long "}
{"Action":"output","Package":"bad","Test":"TestB","Output":"line\n"}
{"Action":"output","Package":"bad","Test":"TestB","Output":"        and another\n"}
{"Action":"output","Package":"bad","Test":"TestB","Output":"WARNING: DATA RACE\n"}
{"Action":"output","Package":"bad","Test":"TestB","Output":"      c.go:7 +0x1\n"}
{"Action":"pass","Package":"bad","Test":"TestB","Elapsed":2}
{"Action":"output","Package":"bad","Test":"TestHangs","Output":"    c_test.go:1: waiting\n"}
{"Action":"pass","Package":"good","Test":"TestA","Elapsed":1}
{"Action":"output","Package":"good","Output":"ok  \tgood\t1s\n"}
{"Action":"pass","Package":"good","Elapsed":1}
{"Action":"pass","Package":"old","Test":"TestD","Elapsed":9}
{"Action":"output","Package":"old","Output":"ok  \told\t(cached)\n"}
{"Action":"pass","Package":"old"}
{"Action":"output","Package":"bad","Output":"FAIL\tbad\t3s\n"}
{"Action":"fail","Package":"bad","Elapsed":3}
`)))
	r.printSlowest()
	check.Equal(t, "the output", out.String(), `go test -json
a.go:1: undefined: x
ok  	good	1s
ok  	old	(cached)
WARNING: DATA RACE
      c.go:7 +0x1
=== NAME  TestHangs
    c_test.go:1: waiting
FAIL	bad	3s
     2.0 s  bad TestB
     1.0 s  good TestA
`)
}

func TestStagePassesOnlyIfItsCommandDoes(t *testing.T) {
	for script, result := range map[string]string{
		"true":       "passed",
		"exit 3":     "FAILED (exit status 3)",
		"kill -9 $$": "FAILED (signal: killed)",
	} {
		var out strings.Builder
		s := Stage{Name: "s", Command: []string{"sh", "-c", script}}
		check.Equal(t, script, s.Run(t.Context(), &out).Passed, result == "passed")
		check.Contains(t, out.String(), "== s "+result+": ")
	}
}

func TestNoProcessOutlivesItsStage(t *testing.T) {
	for _, end := range []string{"exit 1", "wait"} {
		r, w, err := os.Pipe()
		check.NoError(t, err)
		defer r.Close()
		defer w.Close()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		done := make(chan error, 1)
		go func() {
			_, err := supervise(ctx, []string{"sh", "-c", "setsid sleep 3600 & echo $!; " + end}, w)
			done <- err
		}()
		var pid int
		_, err = fmt.Fscan(bufio.NewReader(r), &pid)
		check.NoError(t, err)
		if end == "wait" {
			cancel()
		}
		if <-done == nil {
			t.Errorf("%s: the stage passed", end)
		}
		if syscall.Kill(pid, 0) == nil {
			t.Errorf("%s: process %d is left", end, pid)
		}
	}
}
