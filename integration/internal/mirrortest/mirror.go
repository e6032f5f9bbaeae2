//go:build integration

package mirrortest

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
)

// Name is the name of every test's mirror.
const Name = "old"

// Mirror is a source, and a klamm cluster that can mirror it.
type Mirror struct {
	Source *Source
	Target *harness.World

	dir string // klamm.mirror.sources.dir
}

// New writes the source's file. The caller starts the target with Settings.
func New(source *Source) *Mirror {
	source.T.Helper()
	m := &Mirror{Source: source, dir: source.T.TempDir()}
	m.PointAt(source)
	return m
}

// Start is New with a target of combined nodes.
func Start(source *Source, brokers int, settings ...string) *Mirror {
	source.T.Helper()
	m := New(source)
	m.Target = NewWorld(source.T, harness.StartCluster(source.T, brokers, m.Settings(brokers, settings...)...))
	return m
}

// Settings returns the settings of a target's nodes, followed by more.
func (m *Mirror) Settings(brokers int, more ...string) []string {
	return slices.Concat(small(brokers), []string{"klamm.mirror.sources.dir=" + m.dir, "klamm.mirror.sync.interval.ms=200"}, more)
}

func (m *Mirror) file() string { return filepath.Join(m.dir, Name+".properties") }

// PointAt replaces the source's file, which brokers may be reading.
func (m *Mirror) PointAt(source *Source) {
	t := m.Source.T
	t.Helper()
	check.WriteFile(t, m.file()+".new", strings.Join(source.Properties, "\n")+"\n")
	check.NoError(t, os.Rename(m.file()+".new", m.file()))
}

// args splits a command for the target, in which $S stands for --source-config and the file.
func (m *Mirror) args(command string) []string {
	return append(strings.Fields(strings.ReplaceAll(command, "$S", "--source-config "+m.file())), "-b", clustertest.Servers(m.Target))
}

// Run runs a klamm command against the target, and expects an exit code and parts of the output.
func (m *Mirror) Run(code int, command string, parts ...string) string {
	m.Target.T.Helper()
	stdout, stderr := clustertest.Expect(m.Target.T, "", m.args(command), code, parts...)
	return stdout + stderr
}

// RunWith runs a command of another klamm binary against the target. The command must succeed.
func (m *Mirror) RunWith(binary, command string) {
	m.Target.T.Helper()
	check.Output(m.Target.T, "", append([]string{binary}, m.args(command)...)...)
}

// AwaitExit repeats a command until it exits with a code and prints all parts. It returns the output.
func (m *Mirror) AwaitExit(code int, command string, parts ...string) (output string) {
	w := m.Target
	w.T.Helper()
	var got int
	if !check.Poll(w.T, w.Patience, 100*time.Millisecond, func() bool {
		cmd := check.Command(w.T, harness.Binary(w.T), m.args(command)...)
		out, _ := cmd.CombinedOutput() // the exit code shows a failure
		output, got = string(out), cmd.ProcessState.ExitCode()
		return got == code && !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(output, part) })
	}) {
		w.T.Fatalf("klamm %s exits with %d, want %d and %q:\n%s", command, got, code, parts, output)
	}
	return output
}

// AwaitOutput repeats a command until it prints all parts.
func (m *Mirror) AwaitOutput(command string, parts ...string) {
	w := m.Target
	w.T.Helper()
	var said string
	if !check.Poll(w.T, w.Patience, 100*time.Millisecond, func() bool {
		stdout, stderr, _ := harness.Run(w.T, m.args(command)...)
		said = stdout + stderr
		return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(said, part) })
	}) {
		w.T.Fatalf("klamm %s does not print %q:\n%s", command, parts, said)
	}
}

// Create mirrors the topics and groups that match the patterns.
func (m *Mirror) Create(topics, groups string) {
	t := m.Target.T
	t.Helper()
	m.Run(0, "mirror create "+Name+" --topics "+topics+" --groups "+groups+" $S --yes")
}

// Promote promotes all topics.
func (m *Mirror) Promote() {
	m.Target.T.Helper()
	m.Run(0, "mirror promote "+Name+" --all $S --yes --quiet 200ms")
}

// Await is the target's Await, but prints the mirror's status if it gives up.
func (m *Mirror) Await(what string, ok func() bool) {
	w := m.Target
	w.T.Helper()
	if !check.Poll(w.T, w.Patience, w.Pause, ok) {
		stdout, stderr, _ := harness.Run(w.T, m.args("mirror status "+Name)...)
		w.T.Fatalf("timed out after %v waiting for: %s\n%s%s%+v", w.Patience, what, stdout, stderr, m.Reports())
	}
}

// Reports returns what each running broker of the target says about the mirror.
func (m *Mirror) Reports() (reports []mirrorstate.MirrorReport) {
	for i := range m.Target.Nodes {
		if report, err := mirrorstate.AskReport(m.Target.Within(), m.Target.Client.Broker(i+1)); err == nil {
			reports = append(reports, report.Mirrors...)
		}
	}
	return reports
}

// AwaitPasses waits until the mirror has looked at its source that many more times.
func (m *Mirror) AwaitPasses(count int) {
	for range count {
		sinceMs := time.Now().UnixMilli()
		m.Await("another pass", func() bool {
			return slices.ContainsFunc(m.Reports(), func(r mirrorstate.MirrorReport) bool { return r.Sync != nil && r.Sync.TopicsMs > sinceMs })
		})
	}
}

// Topic returns the state of a topic, with the partitions of all leaders.
func (m *Mirror) Topic(name string) (topic mirrorstate.TopicReport) {
	for _, report := range m.Reports() {
		for _, member := range report.Members {
			if member.Name == name {
				member.Partitions = append(member.Partitions, topic.Partitions...)
				topic = member
			}
		}
	}
	return topic
}

// AwaitNote waits until a topic's first partition has a note, and returns its text.
func (m *Mirror) AwaitNote(topic string, note mirrorstate.Note) (text string) {
	m.Target.T.Helper()
	m.Await("the note "+string(note)+" of "+topic, func() bool {
		for _, n := range m.Topic(topic).Notes {
			if n.Note == note && n.Partition == 0 {
				text = n.Text
			}
		}
		return text != ""
	})
	m.Target.T.Logf("%s is %s: %s", topic, note, text)
	return text
}

// AwaitCopy waits until the target has all offsets that the source has now.
func (m *Mirror) AwaitCopy(topics ...string) {
	m.Target.T.Helper()
	for _, topic := range topics {
		want := m.Source.Ends(topic)
		m.Await("the copy of "+topic, func() bool {
			if len(m.Target.Partitions(topic)) < len(want) {
				return false
			}
			got := m.Target.Ends(topic)
			for p := range want {
				if p >= len(got) || got[p] < want[p] {
					return false
				}
			}
			return true
		})
	}
}

// AwaitOffset waits until a group's offset in a topic's first partition on the target is want.
func (m *Mirror) AwaitOffset(group, topic string, want int64) {
	m.Target.T.Helper()
	m.Await("the offset of "+group, func() bool { return clustertest.CommittedOffsets(m.Target, group, topic, 1)[0] == want })
}

// Pause pauses the mirror, and waits until the leaders of a topic have stopped.
func (m *Mirror) Pause(topic string) {
	m.Target.T.Helper()
	m.Run(0, "mirror pause "+Name+" --yes")
	m.Await("the pause", func() bool {
		return !slices.ContainsFunc(m.Reports(), func(r mirrorstate.MirrorReport) bool { return !r.Paused }) &&
			!slices.ContainsFunc(m.Topic(topic).Partitions, func(p mirrorstate.Partition) bool { return p.Checked })
	})
}

// Resume ends a pause.
func (m *Mirror) Resume() {
	m.Target.T.Helper()
	m.Run(0, "mirror resume "+Name+" --yes")
}
