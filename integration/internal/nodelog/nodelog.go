// Package nodelog fails a test whose nodes log a warning or an error although nothing is wrong.
//
// An operator learns to ignore a log in which a healthy node warns, and a failing background task
// shows nowhere else. The harness therefore watches the log of every node that runs the binary under
// test, and reports each such line at the end of the test. There are three exceptions:
//
//   - Lines that follow a fault do not count. The harness calls Fault when it kills or pauses a node, breaks
//     a disk, a link or a bucket, or starts a node whose files the test has changed. A clean shutdown is a
//     fault only for the other nodes. A test that breaks something in another way calls Fault itself.
//   - A warning that only blames a client does not count, such as one about a wrong password (blame.go).
//   - Expect declares other lines that a test provokes on purpose. The harness itself expects Kafka to start
//     slowly, and a busy machine to slow down an event of the controller. A refusal between nodes must be
//     declared by its name, and not by a part of its line.
//
// Fault and Expect apply to the nodes of the calling test, of its parents and of its subtests.
package nodelog

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
)

// maxReported is the most lines of one node that a failure shows.
const maxReported = 10

// Log is the log file of one node. Its processes append lines of JSON to it.
type Log struct {
	path string

	read      int64 // the bytes that collectLocked has read or skipped
	processes int   // how many have started
	checked   bool  // whether the current process runs the binary under test
	warnings  []warning
}

// watcher is a running test that uses a node. It holds the declarations, so that they do not
// apply to the later tests of a shared node.
type watcher struct {
	test     string
	log      *Log
	faulted  bool
	expected []string
}

// warning is a line at the level warn or above.
type warning struct {
	process int // counts from 1
	subject subject
	line    string
}

// subject is the part of a line that tells one warning from another.
type subject struct{ Message, Detail, Error string }

// declaration is what a running test has declared. It also applies to the nodes that start later.
type declaration struct {
	test  string
	apply func(*watcher)
}

var (
	mu           sync.Mutex // guards these variables, every watcher, and all fields of every Log but path
	watchers     []*watcher
	declarations []*declaration
)

// New returns the log at a path, which need not exist yet.
func New(path string) *Log { return &Log{path: path} }

// Watch fails a test at its end if the node has logged an unexpected warning by then. Several tests may
// watch a node that they share. The first that ends after the warning reports it.
func (l *Log) Watch(t testing.TB) {
	mu.Lock()
	defer mu.Unlock()
	w := &watcher{test: t.Name(), log: l}
	watchers = append(watchers, w)
	for _, d := range declarations {
		if related(d.test, w.test) {
			d.apply(w)
		}
	}
	t.Cleanup(func() {
		if report := l.unwatch(w); report != "" {
			t.Errorf("a node has logged warnings or errors before any fault. Fix their cause, or else declare them "+
				"with nodelog.Expect or nodelog.Fault:\n%s", report)
		}
	})
}

// unwatch returns the unexpected warnings, with one line for each subject.
func (l *Log) unwatch(ended *watcher) string {
	mu.Lock()
	defer mu.Unlock()
	l.collectLocked()
	var report strings.Builder
	reported := map[subject]bool{}
	for _, w := range l.warnings {
		if !l.expectsLocked(w) && !reported[w.subject] && len(reported) < maxReported {
			reported[w.subject] = true
			fmt.Fprintf(&report, "process %d: %s", w.process, w.line)
		}
	}
	l.warnings = nil
	watchers = slices.DeleteFunc(watchers, func(w *watcher) bool { return w == ended })
	return report.String()
}

func (l *Log) expectsLocked(logged warning) bool {
	return slices.ContainsFunc(watchers, func(w *watcher) bool {
		return w.log == l && slices.ContainsFunc(w.expected, logged.isDeclaredBy)
	})
}

// BeginProcess must be called before each start of the node. The lines of the new process count only if
// checked is set, because Kafka and earlier releases cannot be fixed here.
func (l *Log) BeginProcess(checked bool) {
	mu.Lock()
	defer mu.Unlock()
	l.collectLocked()
	l.processes++
	l.checked = checked
}

// collectLocked adds the warnings among the complete lines that are new.
func (l *Log) collectLocked() {
	if !l.checked || slices.ContainsFunc(watchers, func(w *watcher) bool { return w.log == l && w.faulted }) {
		if info, err := os.Stat(l.path); err == nil {
			l.read = info.Size()
		}
		return
	}
	data, err := readFrom(l.path, l.read)
	if err != nil {
		l.warnings = append(l.warnings, warning{process: l.processes, line: fmt.Sprintf("cannot read the log: %v\n", err)})
	}
	data = data[:bytes.LastIndexByte(data, '\n')+1]
	l.read += int64(len(data))
	for line := range bytes.Lines(data) {
		var fields struct {
			Level string
			subject
		}
		_ = json.Unmarshal(line, &fields) // Plain text has no level, and a field of another type only stays empty.
		if slices.Contains([]string{"warn", "error", "fatal", "panic"}, fields.Level) && !blamesClient(fields.Message) {
			l.warnings = append(l.warnings, warning{process: l.processes, subject: fields.subject, line: string(line)})
		}
	}
}

func readFrom(path string, offset int64) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	if _, err := file.Seek(offset, io.SeekStart); err != nil {
		return nil, err
	}
	return io.ReadAll(file)
}

// Expect declares that the test's nodes may log warnings or errors whose lines contain one of the texts.
func Expect(t testing.TB, texts ...string) {
	declare(t, func(w *watcher) { w.expected = append(w.expected, texts...) })
}

// Fault declares that the test is about to inject a fault. What its nodes have logged so far still counts.
func Fault(t testing.TB) { FaultExcept(t, nil) }

// FaultExcept is like Fault, but one node stays checked. A node that shuts down cleanly has no reason to
// warn, although its peers may.
func FaultExcept(t testing.TB, healthy *Log) {
	declare(t, func(w *watcher) {
		if w.log != healthy && !w.faulted {
			w.log.collectLocked()
			w.faulted = true
		}
	})
}

// HasFaulted reports whether a fault has been declared for one of the test's nodes.
func HasFaulted(t testing.TB) bool {
	mu.Lock()
	defer mu.Unlock()
	return slices.ContainsFunc(watchers, func(w *watcher) bool { return w.faulted && related(w.test, t.Name()) })
}

func declare(t testing.TB, apply func(*watcher)) {
	mu.Lock()
	defer mu.Unlock()
	d := &declaration{test: t.Name(), apply: apply}
	for _, w := range watchers {
		if related(d.test, w.test) {
			apply(w)
		}
	}
	if t.Context().Err() != nil {
		return // The test function has returned, and starts no more nodes.
	}
	declarations = append(declarations, d)
	t.Cleanup(func() {
		mu.Lock()
		defer mu.Unlock()
		declarations = slices.DeleteFunc(declarations, func(other *declaration) bool { return other == d })
	})
}

// related reports whether two names are those of the same test, or of a test and one of its subtests.
func related(a, b string) bool {
	return a == b || strings.HasPrefix(a, b+"/") || strings.HasPrefix(b, a+"/")
}
