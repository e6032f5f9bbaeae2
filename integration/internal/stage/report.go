package stage

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

const (
	module = "github.com/klamm/klamm/"
	// slowestShown is the length of a stage's list of slow tests.
	slowestShown = 10
	// logIndent starts the further lines of a message of t.Log.
	logIndent = "        "
)

var (
	logStart = regexp.MustCompile(`^ {4}\S+\.go:\d+: `)
	// progress matches the lines that only go test -v prints.
	progress = regexp.MustCompile(`^ *(=== (RUN|PAUSE|CONT|NAME|ATTR) |--- (PASS|SKIP): )`)
)

// event is a line of go test -json.
type event struct {
	Action, Package, Test, Output string
	Key, Value                    string  // of an attribute
	Elapsed                       float64 // seconds
}

// report holds back each package's events until its result is known.
type report struct {
	out         io.Writer
	transcript  io.Writer // may be nil
	transcribed string    // the test whose output the transcript has last received
	ended       []Package
	running     map[string][]event // by package
	timed       []event            // the results of the tests that have run
}

// read handles the events in a command's output, and copies all other lines.
func (r *report) read(output io.Reader) error {
	r.running = map[string][]event{}
	lines := bufio.NewReader(output)
	for {
		line, err := lines.ReadBytes('\n')
		var e event
		if json.Unmarshal(line, &e) != nil || e.Action == "" {
			e = event{Output: string(line)}
		}
		r.add(e)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

func (r *report) add(e event) {
	r.transcribe(e)
	if e.Package == "" { // from make or the compiler
		fmt.Fprint(r.out, e.Output)
		return
	}
	events := r.running[e.Package]
	if e.Test != "" || (!e.succeeded() && e.Action != "fail") {
		r.running[e.Package] = append(events, e)
		return
	}
	delete(r.running, e.Package)
	r.ended = append(r.ended, outcomeOf(events, e))
	summary := lastOutput(events)
	if e.succeeded() {
		fmt.Fprint(r.out, summary)
	} else {
		r.printFailure(events)
	}
	if !strings.Contains(summary, "\t(cached)") {
		r.timed = append(r.timed, slices.DeleteFunc(events, func(e event) bool { return e.Elapsed == 0 })...)
	}
}

// transcribe names the test before its output, because the output of parallel tests is interleaved.
func (r *report) transcribe(e event) {
	if r.transcript == nil || e.Output == "" {
		return
	}
	if e.Test != r.transcribed && e.Test != "" && logStart.MatchString(e.Output) {
		fmt.Fprintln(r.transcript, "=== NAME ", e.Test)
	}
	r.transcribed = e.Test
	fmt.Fprint(r.transcript, e.Output)
}

func (e event) succeeded() bool { return e.Action == "pass" || e.Action == "skip" }

func lastOutput(events []event) string {
	for _, e := range slices.Backward(events) {
		if e.Output != "" {
			return e.Output
		}
	}
	return ""
}

// printFailure prints the output of a package, without the logs of the tests that have succeeded.
// Their other output stays, because go test attributes a panic or the report of a race to
// whichever test has printed last.
func (r *report) printFailure(events []event) {
	succeeded := map[string]bool{}
	for _, e := range events {
		if e.succeeded() {
			succeeded[e.Test] = true
		}
	}
	var heading string
	inLog, inLine := false, false
	for _, e := range events {
		if e.Output == "" {
			continue
		}
		inLog = logStart.MatchString(e.Output) || (inLog && (inLine || strings.HasPrefix(e.Output, logIndent)))
		inLine = !strings.HasSuffix(e.Output, "\n") // a long line takes several events
		if progress.MatchString(e.Output) || (inLog && succeeded[e.Test]) {
			continue
		}
		// The logs of parallel tests are interleaved.
		if inLog && e.Test != heading {
			heading = e.Test
			fmt.Fprintln(r.out, "=== NAME ", heading)
		}
		fmt.Fprint(r.out, e.Output)
	}
}

// printUnfinished prints the packages that have no result, because go test itself has died.
func (r *report) printUnfinished() {
	for _, events := range r.running {
		r.printFailure(events)
	}
}

// printSlowest includes subtests, because the time of parallel ones does not count for their parent.
func (r *report) printSlowest() {
	slices.SortStableFunc(r.timed, func(a, b event) int { return cmp.Compare(b.Elapsed, a.Elapsed) })
	for _, e := range r.timed[:min(len(r.timed), slowestShown)] {
		fmt.Fprintf(r.out, "%8.1f s  %s %s\n", e.Elapsed, strings.TrimPrefix(e.Package, module), e.Test)
	}
}
