package inspect

import (
	"bufio"
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// dumpNames holds what records refer to by ID. It learns from all records of a dump, including
// those that the filter drops.
type dumpNames struct {
	topics topicNames
	acls   map[protocol.UUID]*record.AccessControlEntry
}

func newDumpNames() *dumpNames {
	return &dumpNames{topics: topicNames{}, acls: map[protocol.UUID]*record.AccessControlEntry{}}
}

// learn does nothing if n is nil.
func (n *dumpNames) learn(rec record.Record) {
	if n == nil {
		return
	}
	switch r := rec.(type) {
	case *record.Topic:
		n.topics[r.TopicID] = r.Name
	case *record.AccessControlEntry:
		n.acls[r.ACLID] = r
	}
}

// topic returns a topic's name, or its ID if no record has named it.
func (n *dumpNames) topic(id protocol.UUID) string {
	if name, ok := n.topics[id]; ok {
		return word(name)
	}
	return id.String()
}

// compactPrinter prints a line for each record: offset, time, type, what it says, and its cause.
type compactPrinter struct {
	out     *bufio.Writer
	names   *dumpNames
	part    *part
	heading bool // the part's has been printed
}

func (p *compactPrinter) begin(of *part) { p.part, p.heading = of, false }

// batch prints the heading of the part, so that a part without selected records has none.
func (p *compactPrinter) batch(batch.Batch, int64) {
	if p.heading {
		return
	}
	p.heading = true
	fmt.Fprintf(p.out, "# %s", termsafe.Line(p.part.path))
	if p.part.isCheckpoint {
		fmt.Fprint(p.out, " (a snapshot, whose records are numbered from 0)")
	}
	fmt.Fprintln(p.out)
}

func (p *compactPrinter) record(_ batch.Batch, e record.Entry) {
	var l line
	cause := record.CauseOf(e.Record)
	if voters, ok := e.Control.(*record.Voters); ok {
		cause = voters.Cause
	}
	if e.Control != nil {
		l.control(e.Control)
	} else {
		l.record(e.Record, p.names)
	}
	if cause != "" {
		l.add(" # " + cause)
	}
	fmt.Fprintf(p.out, "%d %s %s%s\n", e.Offset, timeText(e.TimestampMs), compactType(e), termsafe.Line(l.String()))
}

func (p *compactPrinter) trouble(position int64, err error) {
	p.batch(nil, position)
	fmt.Fprintf(p.out, "# error: %v\n", err)
}

func (p *compactPrinter) end() {}

var controlTypes = map[string]string{
	"LeaderChange": "leader-change", "SnapshotHeader": "snapshot-header", "SnapshotFooter": "snapshot-footer",
	"KRaftVersion": "kraft-version", "KRaftVoters": "kraft-voters",
}

// compactType returns a name such as partition-change, which Filter.Types takes.
func compactType(e record.Entry) string {
	if e.Control != nil {
		return controlTypes[typeName(e)]
	}
	return strings.ReplaceAll(strings.ToLower(strings.TrimSuffix(typeName(e), "_RECORD")), "_", "-")
}

// word quotes a client's text unless it reads as one word of a line.
func word(text string) string {
	if text == "" || strings.ContainsFunc(text, func(c rune) bool { return c == ' ' || c == '"' || c == '#' || !strconv.IsPrint(c) }) {
		return strconv.Quote(text)
	}
	return text
}

// line is the description of a record. Each of its words follows a space.
type line struct{ strings.Builder }

func (l *line) add(words ...string) {
	for _, w := range words {
		l.WriteByte(' ')
		l.WriteString(w)
	}
}

func (l *line) addIf(condition bool, text string) {
	if condition {
		l.add(text)
	}
}

func (l *line) field(name string, value any) { fmt.Fprintf(l, " %s=%v", name, value) }

func (l *line) fieldIf(condition bool, name string, value any) {
	if condition {
		l.field(name, value)
	}
}

// listField adds a list if the condition holds.
func listField[T any](l *line, condition bool, name string, values []T, text func(T) string) {
	if !condition {
		return
	}
	texts := make([]string, len(values))
	for i, v := range values {
		texts[i] = text(v)
	}
	l.add(name + "=" + cmp.Or(strings.Join(texts, ","), "none"))
}

func (l *line) nodes(condition bool, name string, nodes []protocol.NodeID) {
	listField(l, condition, name, nodes, nodeText)
}

func (l *line) directories(condition bool, name string, dirs []protocol.UUID) {
	listField(l, condition, name, dirs, func(dir protocol.UUID) string {
		switch dir {
		case protocol.UnassignedDir:
			return "unassigned"
		case protocol.LostDir:
			return "lost"
		case protocol.MigratingDir:
			return "migrating"
		}
		return dir.String()
	})
}

func nodeText(id protocol.NodeID) string {
	if id == protocol.NoNode {
		return "none"
	}
	return strconv.Itoa(int(id))
}
