package inspect

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// Filter selects records for DumpMatching. The zero value selects all.
type Filter struct {
	// Types are names such as PARTITION_CHANGE_RECORD or partition-change.
	Types     []string
	SkipNoOps bool
	// Topic selects the records of a topic, its partitions and its configs. It may instead list
	// other objects, each followed by a line break, as Object.String prints them.
	Topic string
	// From and To are inclusive offsets of the log. With either, checkpoints are left out,
	// because their records have no offsets in the log.
	From, To *int64
	// Since and Until are inclusive times, unless they are zero. They leave out checkpoints too.
	Since, Until time.Time
}

// bounded reports whether the filter selects a range of the log.
func (f *Filter) bounded() bool {
	return f.From != nil || f.To != nil || !f.Since.IsZero() || !f.Until.IsZero()
}

func (f *Filter) selectsAll() bool {
	return len(f.Types) == 0 && !f.SkipNoOps && f.Topic == "" && !f.bounded()
}

// matcher applies a Filter to the records of all files, in order.
type matcher struct {
	Filter
	names   *dumpNames
	types   map[string]bool // the record types seen so far, and whether Types selects them
	objects []Object        // of Topic
	seen    bool            // a record has shown that one of the objects exists, or none needs to
	owners  []Object        // the topics and brokers whose configs are among the objects
	// present holds the objects that an earlier record has concerned, unless their topic was deleted since.
	present map[Object]bool
}

func newMatcher(f Filter, names *dumpNames) *matcher {
	m := &matcher{Filter: f, names: names, types: map[string]bool{}, present: map[Object]bool{}}
	m.Types = nil
	for _, name := range f.Types {
		m.Types = append(m.Types, shortType(name))
	}
	if f.Topic != "" {
		m.objects = []Object{{kind: KindTopic, tp: protocol.TopicPartition{Topic: f.Topic}}}
	}
	for line := range strings.Lines(f.Topic) {
		line, complete := strings.CutSuffix(line, "\n")
		kind, name, _ := strings.Cut(line, " ")
		if o, err := ParseObject(kind, name); err == nil && complete {
			m.addObject(o)
		}
	}
	return m
}

// addObject selects the records of an object, and notes what shows that its name is valid.
func (m *matcher) addObject(o Object) {
	m.objects = append(m.objects, o)
	if required, ok := o.prerequisite(); !ok {
		m.seen = true
	} else if required != o {
		m.owners = append(m.owners, required)
	}
}

var typeSeparators = strings.NewReplacer("_", "", "-", "")

// shortType normalizes the spelling of a record type.
func shortType(name string) string {
	return strings.TrimSuffix(strings.ToLower(typeSeparators.Replace(name)), "record")
}

func typeName(e record.Entry) string {
	if e.Control != nil {
		return record.ControlName(e.Control)
	}
	return record.Name(e.Record)
}

func (m *matcher) matches(e record.Entry, inCheckpoint bool) bool {
	_, deletes := e.Record.(*record.RemoveTopic)
	concerned := false
	for _, o := range m.objects {
		if m.concerns(e, o) {
			concerned, m.present[o] = true, !deletes
		}
	}
	if _, creates := e.Record.(*record.Topic); concerned && (creates || len(m.objects) > 1) {
		m.seen = true
	}
	for _, owner := range m.owners {
		m.seen = m.seen || m.concerns(e, owner)
	}
	_, noOp := e.Record.(*record.NoOp)
	switch {
	case len(m.Types) > 0 && !m.selectsType(typeName(e)),
		noOp && m.SkipNoOps,
		inCheckpoint && m.bounded(),
		m.From != nil && e.Offset < *m.From,
		m.To != nil && e.Offset > *m.To,
		!m.Since.IsZero() && e.TimestampMs < m.Since.UnixMilli(),
		!m.Until.IsZero() && e.TimestampMs > m.Until.UnixMilli():
		return false
	}
	return m.Topic == "" || concerned
}

func (m *matcher) concerns(e record.Entry, o Object) bool {
	if _, voters := e.Control.(*record.Voters); voters {
		return o.kind == KindVoters
	}
	if r, removal := e.Record.(*record.RemoveAccessControlEntry); removal && o.kind == KindUser {
		acl := m.names.acls[r.ACLID]
		return acl != nil && o.isPrincipal(acl.Principal)
	}
	return o.touchedBy(e.Record, m.names.topics.of) && (!coversWithoutNaming(e.Record, o) || m.present[o])
}

// coversWithoutNaming reports whether a record applies to all topics, or to all partitions of the
// object's topic. Such a record is no evidence that the object exists.
func coversWithoutNaming(rec record.Record, o Object) bool {
	switch r := rec.(type) {
	case *record.ClearELR:
		return r.TopicName == "" || o.kind == KindPartition
	case *record.RemoveTopic:
		return o.kind == KindPartition
	}
	return false
}

func (m *matcher) selectsType(name string) bool {
	selected, seen := m.types[name]
	if !seen {
		selected = slices.Contains(m.Types, shortType(name))
		m.types[name] = selected
	}
	return selected
}

// unused reports the names in the filter that never occurred, which may be mistyped.
func (m *matcher) unused() error {
	var errs []error
	seen := slices.Sorted(maps.Keys(m.types))
	for _, wanted := range m.Types {
		if !slices.ContainsFunc(seen, func(name string) bool { return shortType(name) == wanted }) {
			errs = append(errs, fmt.Errorf("no record has the type %q; the types in these files are %s", wanted, strings.Join(seen, ", ")))
		}
	}
	if len(m.objects) > 1 && !m.seen {
		errs = append(errs, fmt.Errorf("no record concerns %s; check the name, and give the whole directory", strings.ReplaceAll(strings.TrimSpace(m.Topic), "\n", " or ")))
	} else if m.Topic != "" && !m.seen {
		errs = append(errs, fmt.Errorf("no record creates the topic %q; check the name, and give the whole directory so that its ID can be found", m.Topic))
	}
	return errors.Join(errs...)
}
