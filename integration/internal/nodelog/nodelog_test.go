package nodelog

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// fakeTest is a test whose end and failures the real test controls.
type fakeTest struct {
	*testing.T
	name     string
	cleanups []func()
	failures string
}

func newTest(t *testing.T, name string) *fakeTest {
	f := &fakeTest{T: t, name: name}
	t.Cleanup(func() { f.end() })
	return f
}

func (f *fakeTest) Name() string                      { return f.name }
func (f *fakeTest) Cleanup(cleanup func())            { f.cleanups = append(f.cleanups, cleanup) }
func (f *fakeTest) Errorf(format string, args ...any) { f.failures += fmt.Sprintf(format, args...) }

// end ends the test, and returns the messages of the lines that have failed it.
func (f *fakeTest) end() string {
	for _, cleanup := range slices.Backward(f.cleanups) {
		cleanup()
	}
	f.cleanups = nil
	var messages []string
	for line := range strings.Lines(f.failures) {
		if _, message, found := strings.Cut(line, `"message":"`); found {
			messages = append(messages, strings.TrimSuffix(message, "\"}\n"))
		}
	}
	slices.Sort(messages)
	return strings.Join(messages, ", ")
}

func (f *fakeTest) mustReport(want string) {
	f.Helper()
	if got := f.end(); got != want || (want == "") != (f.failures == "") {
		f.T.Errorf("%s has reported %q, want %q:\n%s", f.name, got, want, f.failures)
	}
}

// node writes to a log as a process would.
type node struct {
	*Log
	file *os.File
}

func (f *fakeTest) startNode() node {
	file, err := os.Create(filepath.Join(f.TempDir(), "log"))
	if err != nil {
		f.Fatal(err)
	}
	f.T.Cleanup(func() { file.Close() })
	n := node{New(file.Name()), file}
	n.Watch(f)
	n.BeginProcess(true)
	return n
}

func (n node) log(level, message string) {
	fmt.Fprintf(n.file, "{\"level\":%q,\"message\":%q}\n", level, message)
}

func TestWarningsAndErrorsFailTheTest(t *testing.T) {
	test := newTest(t, "TestA")
	n := test.startNode()
	n.log("info", "no error")
	n.log("warn", "a")
	n.log("warn", "a")
	fmt.Fprintln(n.file, "plain text")
	n.log("error", "b")
	test.mustReport("a, b")
}

func TestOnlyLinesAfterAFaultAreExcused(t *testing.T) {
	test := newTest(t, "TestA")
	n := test.startNode()
	n.log("warn", "before")
	Fault(test)
	n.log("warn", "after")
	test.startNode().log("warn", "of a later node")
	test.mustReport("before")

	again := newTest(t, "TestA")
	again.startNode().log("warn", "of the next run")
	again.mustReport("of the next run")
}

func TestNodeThatStopsCleanlyStaysChecked(t *testing.T) {
	test := newTest(t, "TestA")
	stopping, peer := test.startNode(), test.startNode()
	FaultExcept(test, stopping.Log)
	stopping.log("warn", "at the shutdown")
	peer.log("warn", "of the peer")
	stopping.BeginProcess(true)
	stopping.log("warn", "at the restart")
	test.mustReport("at the restart, at the shutdown")
}

func TestExpectExcusesOnlyMatchingLines(t *testing.T) {
	test := newTest(t, "TestA")
	n := test.startNode()
	n.log("warn", "a login has failed")
	n.log("warn", "cannot scrub")
	Expect(test, "login")
	test.mustReport("cannot scrub")
}

func TestDeclarationsReachParentsAndSubtestsOnly(t *testing.T) {
	tests := map[string]*fakeTest{}
	nodes := map[string]node{}
	for _, name := range []string{"TestA", "TestA/x", "TestA/x/y", "TestA/xx", "TestB"} {
		tests[name] = newTest(t, name)
		nodes[name] = tests[name].startNode()
	}
	Fault(tests["TestA/x"])
	for _, n := range nodes {
		n.log("warn", "a")
	}
	tests["TestA/x/y"].mustReport("")
	tests["TestA/x"].mustReport("")
	tests["TestA/xx"].mustReport("a")
	tests["TestA"].mustReport("")
	tests["TestB"].mustReport("a")
}

func TestOtherBinariesAreNotChecked(t *testing.T) {
	test := newTest(t, "TestA")
	n := test.startNode()
	n.log("warn", "of the first process")
	n.BeginProcess(false)
	n.log("warn", "of a release")
	n.BeginProcess(true)
	n.log("warn", "of the third process")
	test.mustReport("of the first process, of the third process")
}

func TestSharedNodeReportsEachLineOnce(t *testing.T) {
	first, second := newTest(t, "TestA"), newTest(t, "TestB")
	n := first.startNode()
	n.Watch(second)
	Expect(second, "provoked")
	n.log("warn", "provoked")
	n.log("warn", "a")
	fmt.Fprint(n.file, `{"level":"warn","mess`)
	first.mustReport("a")
	fmt.Fprintln(n.file, `age":"b"}`)
	second.mustReport("b")
}

func TestDeclarationsOnASharedNodeEndWithTheirTest(t *testing.T) {
	first := newTest(t, "TestA")
	n := first.startNode()
	Expect(first, "provoked")
	Fault(first)
	n.log("warn", "after the fault")
	first.mustReport("")

	second := newTest(t, "TestB")
	n.Watch(second)
	n.log("warn", "provoked")
	n.log("warn", "a")
	second.mustReport("a, provoked")
}

func TestOneMessageIsReportedForEachCause(t *testing.T) {
	test := newTest(t, "TestA")
	n := test.startNode()
	for _, cause := range []string{`"detail":"x"`, `"detail":"y"`, `"error":"x"`, `"error":"x"`, `"detail":1`} {
		fmt.Fprintf(n.file, "{\"level\":\"warn\",%s,\"message\":\"a\"}\n", cause)
	}
	test.mustReport("a, a, a, a")
}

func TestWarningsThatOnlyBlameAClientNeedNoDeclaration(t *testing.T) {
	test := newTest(t, "TestA")
	n := test.startNode()
	for _, message := range clientFaults {
		n.log("warn", message)
	}
	n.log("warn", "denied a request for another reason")
	test.mustReport("denied a request for another reason")
}

func TestRefusalBetweenNodesMustBeDeclaredByName(t *testing.T) {
	const message = DeniedNodeRequest + "; add it to super.users"
	for declared, want := range map[string]string{"denied a request": message, "super.users": message, DeniedNodeRequest: ""} {
		test := newTest(t, "TestA")
		test.startNode().log("warn", message)
		Expect(test, declared)
		test.mustReport(want)
	}
}

func TestFaultOfASubtestOutlastsItOnlyOnTheNodesOfItsParent(t *testing.T) {
	parent, subtest, other := newTest(t, "TestA"), newTest(t, "TestA/x"), newTest(t, "TestB")
	parent.startNode()
	other.startNode()
	if HasFaulted(parent) {
		t.Error("a test has faulted before its first fault")
	}
	Fault(subtest)
	subtest.end()
	if !HasFaulted(newTest(t, "TestA/y")) || HasFaulted(other) {
		t.Error("the fault must count for the next subtest, and not for another test")
	}
}
