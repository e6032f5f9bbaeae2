package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestHealthReportsAFailingTaskUntilItSucceeds(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "audit")
	check(t, os.Mkdir(dir, 0o700))
	w := startWorld(t, "klamm.audit.log="+filepath.Join(dir, "audit.log"))
	createTopic := func(name string) {
		check(t, (&application{world: w, name: name, patience: time.Minute}).createTopic())
	}
	check(t, os.RemoveAll(dir))
	createTopic("a")
	await(t, "the problem", func() bool { return strings.Contains(w.problems(t), "task_stalled: node 1 cannot write its audit log") })
	if text := w.problems(t); !strings.Contains(text, "no such file or directory; check the space") {
		t.Errorf("the cause or the step is missing from %q", text)
	}
	check(t, os.Mkdir(dir, 0o700))
	createTopic("b")
	await(t, "the end of the problem", func() bool { return !strings.Contains(w.problems(t), "task_stalled") })
}
