package changes

import (
	"bufio"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/metadata/inspect"
)

const (
	// foldTimeMs is how long a cause can go on changing partitions and still be one line. A controlled
	// shutdown, an election and the return of a replica to its ISRs each take several steps.
	foldTimeMs = 30_000
	// A line names this many objects and this many fields of each, and counts the others.
	maxObjects, maxFields = 3, 4
	// maxValue is the number of characters to which a line cuts the values of a field.
	maxValue = 120
)

// Line holds changes with one cause. It is never empty.
type Line []Change

// Fold joins the changes that were made together. It adds later changes of partitions to the line
// of their cause, unless that would hide or reorder a change of the same partition.
func Fold(changes []Change) (lines []Line) {
	lineOfCause, lineOfObject := map[string]int{}, map[string]int{}
	for len(changes) > 0 {
		n := 1
		for n < len(changes) && isSameStep(changes[0], changes[n]) {
			n++
		}
		step, cause := changes[:n], changes[0].sharedCause()
		changes = changes[n:]
		at, joins := lineOfCause[cause]
		joins = joins && cause != "" && step[0].TimestampMs-lines[at][0].TimestampMs <= foldTimeMs
		for _, c := range step {
			last, seen := lineOfObject[c.Subject]
			joins = joins && c.isPartition() && (!seen || last < at)
		}
		if !joins {
			at, lines = len(lines), append(lines, nil)
		}
		lines[at], lineOfCause[cause] = append(lines[at], step...), at
		for _, c := range step {
			lineOfObject[c.Subject] = at
		}
	}
	return lines
}

// isSameStep reports whether b was written together with a. Of differences without a record, only
// those of one topic belong together.
func isSameStep(a, b Change) bool {
	if a.Offset < 0 || b.Offset < 0 {
		return a.Offset == b.Offset && a.Action == b.Action && b.isPartition() && a.object.Topic() == b.object.Topic()
	}
	return a.TimestampMs == b.TimestampMs && (a.Cause == b.Cause || a.sharedCause() == b.sharedCause())
}

var offsetsOfALog = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\b(offsets?) \d+( to \d+)?`) })

// sharedCause returns the cause without the offsets of a partition's log. After a restart, the
// causes of the elections differ only in those.
func (c Change) sharedCause() string {
	if !c.isPartition() || !strings.Contains(c.Cause, "offset") {
		return c.Cause
	}
	return offsetsOfALog().ReplaceAllString(c.Cause, "$1 ...")
}

// Cause returns what the causes of the changes have in common.
func (l Line) Cause() string {
	if slices.ContainsFunc(l, func(c Change) bool { return c.Cause != l[0].Cause }) {
		return l[0].sharedCause()
	}
	return l[0].Cause
}

// OnlyChangesISRs reports whether replicas have left or joined, without any other change.
func (l Line) OnlyChangesISRs() bool {
	return !slices.ContainsFunc(l, func(c Change) bool { return c.Action != inspect.ActionChangedISR || c.unlisted > 0 })
}

// Rows returns each line with its time, its first offset and its cause.
func Rows(lines []Line) []string {
	width := 0
	for _, l := range lines {
		width = max(width, len(strconv.FormatInt(l[0].Offset, 10)))
	}
	rows := make([]string, len(lines))
	for i, l := range lines {
		first := l[0]
		first.Cause = l.Cause()
		rows[i] = row(first, width, l.String())
	}
	return rows
}

// WriteLines prints the Rows.
func WriteLines(w io.Writer, lines []Line) error {
	out := bufio.NewWriter(w)
	for _, text := range Rows(lines) {
		fmt.Fprintln(out, text)
	}
	return out.Flush()
}

// String says what has changed. It does not escape the names that clients chose.
func (l Line) String() string {
	var others, partitions []Change
	moreOthers, morePartitions := 0, 0
	for _, c := range l.merged() {
		if c.isPartition() {
			partitions, morePartitions = append(partitions, c), morePartitions+c.unlisted
		} else {
			others, moreOthers = append(others, c), moreOthers+c.unlisted
		}
	}
	var parts []string
	for _, c := range others[:min(len(others), maxObjects)] {
		parts = append(parts, c.sentence())
	}
	if more := len(others) - len(parts) + moreOthers; more > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", more))
	}
	text := strings.Join(parts, "; ")
	switch {
	case len(partitions) == 0:
		return text
	case len(others) == 0 && len(partitions) == 1:
		return partitions[0].sentence()
	case len(others) == 0:
		return countPartitions(partitions, morePartitions, true)
	case len(others) == 1 && !strings.Contains(text, ": "):
		return text + ": " + countPartitions(partitions, morePartitions, false)
	}
	return text + "; " + countPartitions(partitions, morePartitions, false)
}

// merged joins the changes of each partition, and the equal actions on any other object, such as
// the keys of one config change.
func (l Line) merged() (all []Change) {
	index := map[[2]string]int{}
	for _, c := range l {
		key := [2]string{c.Subject, c.Action}
		if c.isPartition() {
			key[1] = ""
		}
		if i, seen := index[key]; seen {
			all[i].Fields, all[i].unlisted = slices.Concat(all[i].Fields, c.Fields), all[i].unlisted+c.unlisted
		} else {
			index[key], all = len(all), append(all, c)
		}
	}
	return all
}

// sentence describes one change, by its fields if the action alone says too little.
func (c Change) sentence() string {
	if c.isACL() {
		from, to := c.Fields[0].Text()
		return "ACL " + c.Action + ": " + from + to
	}
	needsFields := c.Action == inspect.ActionChanged || (c.isPartition() && c.Action != inspect.ActionDeleted)
	if !needsFields || len(c.Fields) == 0 {
		return strings.TrimSpace(c.Subject + " " + c.Action)
	}
	fields := c.telling()
	var parts []string
	for _, f := range fields[:min(len(fields), maxFields)] {
		parts = append(parts, c.field(f))
	}
	if more := len(fields) - len(parts); more > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", more))
	}
	if c.Action == inspect.ActionCreated {
		return c.Subject + " created: " + strings.Join(parts, ", ")
	}
	return c.Subject + ": " + strings.Join(parts, ", ")
}

func (c Change) field(f inspect.Change) string {
	name, text := fieldName(f), values(f)
	if c.isSetting() {
		from, to := f.Text()
		text = arrow(grammar.WithUnit(name, from), grammar.WithUnit(name, to))
	}
	if name == "leader" && c.isPartition() {
		text = strings.ReplaceAll(text, "-1", "none")
	}
	if runes := []rune(text); len(runes) > maxValue {
		text = string(runes[:maxValue]) + "..."
	}
	if c.object.Kind() == inspect.KindFeature && c.object.Name() == name {
		return text
	}
	return name + " " + text
}

func fieldName(f inspect.Change) string { return f.Path[strings.LastIndexByte(f.Path, '/')+1:] }

// effects are what can happen to a partition, in the singular and the plural, the gravest first.
var effects = []struct {
	one, many string
	has       func(name string, f inspect.Change) bool
}{
	{"went offline", "went offline", func(name string, f inspect.Change) bool { return name == "leader" && f.To == "-1" }},
	{"new leader", "new leaders", func(name string, f inspect.Change) bool { return name == "leader" && f.To != "-1" }},
	{"with other replicas", "with other replicas", func(name string, _ inspect.Change) bool { return name == "replicas" }},
	{"ISR shrank", "ISRs shrank", func(name string, f inspect.Change) bool { return name == "isr" && length(f.To) < length(f.From) }},
	{"ISR grew", "ISRs grew", func(name string, f inspect.Change) bool { return name == "isr" && length(f.To) > length(f.From) }},
}

// length counts the elements of a JSON list of numbers.
func length(list string) int {
	return len(strings.FieldsFunc(list, func(c rune) bool { return strings.ContainsRune("[,]", c) }))
}

// countPartitions sums up the changes of partitions.
func countPartitions(partitions []Change, unlisted int, withTopic bool) string {
	first := partitions[0]
	text := counted(len(partitions)+unlisted, "partition", "partitions")
	if withTopic && unlisted == 0 && !slices.ContainsFunc(partitions, func(c Change) bool { return c.object.Topic() != first.object.Topic() }) {
		text += " of " + first.object.Topic()
	}
	cameOrWent := first.Action == inspect.ActionCreated || first.Action == inspect.ActionDeleted
	if cameOrWent && !slices.ContainsFunc(partitions, func(c Change) bool { return c.Action != first.Action }) {
		if !withTopic {
			return text
		}
		return text + " " + first.Action
	}
	var parts []string
	for _, effect := range effects {
		n := 0
		for _, c := range partitions {
			if slices.ContainsFunc(c.Fields, func(f inspect.Change) bool { return f.From != "" && f.To != "" && effect.has(fieldName(f), f) }) {
				n++
			}
		}
		if n > 0 {
			parts = append(parts, counted(n, effect.one, effect.many))
		}
	}
	switch {
	case len(parts) == 0:
		return text + " changed"
	case unlisted > 0:
		return fmt.Sprintf("%s changed (among the first %d: %s)", text, len(partitions), strings.Join(parts, ", "))
	}
	return text + " changed (" + strings.Join(parts, ", ") + ")"
}

func counted(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return strconv.Itoa(n) + " " + many
}
