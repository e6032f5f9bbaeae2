package changes

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/protocol"
)

// Change is what a record did to an object, or the difference in an object between two states.
type Change struct {
	// Offset is -1 for a difference whose record is unknown. It then has no time or cause either.
	Offset, TimestampMs int64
	Epoch               protocol.ControllerEpoch
	Cause               string
	// Subject is a text such as "partition orders-0". Action completes it to a sentence.
	Subject, Action string
	Fields          []inspect.Change

	// object is zero for a subject without a history of its own, such as the producer IDs.
	object inspect.Object
	// unlisted counts the records after this one that the same step has, but that were not described.
	unlisted int
}

// withACL names an ACL by its ID, whether it was added or removed.
func (c Change) withACL() Change {
	if !c.isACL() {
		return c
	}
	c.Subject, c.Action = c.object.String(), "added"
	if c.Fields[0].To == "" {
		c.Action = "removed"
	}
	return c
}

// isACL reports whether a whole ACL was added or removed, which inspect.JoinACLs makes one field.
func (c Change) isACL() bool { return c.object.Kind() == inspect.KindACL && len(c.Fields) == 1 }

func (c Change) isPartition() bool { return c.object.Kind() == inspect.KindPartition }

// bookkeeping are the parts of the paths of fields that say little to an operator.
var bookkeeping = []string{
	"partitionEpoch", "leaderEpoch", "brokerEpoch", "directories", "logDirs", "incarnationId", "isMigratingZkBroker", "zkMigrationReady",
	"/minSupportedVersion", "/maxSupportedVersion", "/securityProtocol",
}

// Notable leaves out bookkeeping, and the new fields that are empty.
func Notable(fields []inspect.Change) []inspect.Change {
	return slices.DeleteFunc(slices.Clone(fields), func(f inspect.Change) bool {
		return isBlank(f) || slices.ContainsFunc(bookkeeping, func(part string) bool { return strings.Contains(f.Path, part) })
	})
}

// isRoutine reports whether a record has had no effect. After each start, a broker reports that none of
// its directories is cordoned. Kafka clears the ELRs of a new topic that has min.insync.replicas.
func (c Change) isRoutine() bool {
	if c.Action == inspect.ActionClearedELR {
		return len(c.Fields) == 0 && c.Subject != ""
	}
	return c.Action == inspect.ActionChangedDirectories && len(c.Fields) == 1 && isBlank(c.Fields[0])
}

func isBlank(f inspect.Change) bool {
	return (f.From == "" && (f.To == "[]" || f.To == "null" || f.To == "false")) || (f.From == "[]" && f.To == "")
}

func (c Change) isSetting() bool {
	return c.object.Kind() == inspect.KindConfig || c.object.Kind() == inspect.KindQuota
}

// telling returns the notable fields, or all if none is. The keys of configs and quotas are always notable.
func (c Change) telling() []inspect.Change {
	if notable := Notable(c.Fields); len(notable) > 0 && !c.isSetting() {
		return notable
	}
	return c.Fields
}

// values returns the old and the new value of a field.
func values(f inspect.Change) string { return arrow(f.Text()) }

func arrow(from, to string) string {
	if from == "" {
		return to
	}
	return from + " -> " + cmp.Or(to, "removed")
}

// Time formats a record's time as a moment that commands take.
func Time(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }

// WriteFields prints each change, followed by its fields.
func WriteFields(w io.Writer, changes []Change) error {
	out := bufio.NewWriter(w)
	for _, c := range changes {
		fmt.Fprintln(out, row(c, 0, strings.TrimSpace(c.Subject+" "+c.Action)))
		for _, f := range c.Fields {
			fmt.Fprintf(out, "  %s: %s\n", f.Path, termsafe.Line(values(f)))
		}
	}
	return out.Flush()
}

// row puts a text between the time and offset of a change, and its cause.
func row(c Change, offsetWidth int, text string) string {
	if c.Offset >= 0 {
		text = fmt.Sprintf("%s  %*d  %s", Time(c.TimestampMs), offsetWidth, c.Offset, text)
	}
	if c.Cause != "" {
		text += "  # " + c.Cause
	}
	return termsafe.Line(text)
}

// jsonField is a field in the JSON of klamm metadata. An absent value is null.
type jsonField struct {
	Path string          `json:"path"`
	From json.RawMessage `json:"from"`
	To   json.RawMessage `json:"to"`
}

func jsonFields(fields []inspect.Change) []jsonField {
	list := make([]jsonField, len(fields))
	for i, f := range fields {
		list[i] = jsonField{f.Path, json.RawMessage(cmp.Or(f.From, "null")), json.RawMessage(cmp.Or(f.To, "null"))}
	}
	return list
}

// WriteJSON prints a line of JSON for each change.
func WriteJSON(w io.Writer, changes []Change) error {
	out := bufio.NewWriter(w)
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	for _, c := range changes {
		err := encoder.Encode(struct {
			Offset    int64                    `json:"offset"`
			Timestamp int64                    `json:"timestamp"`
			Epoch     protocol.ControllerEpoch `json:"epoch"`
			Object    string                   `json:"object"`
			Action    string                   `json:"action"`
			Cause     string                   `json:"cause,omitempty"`
			Changes   []jsonField              `json:"changes"`
		}{c.Offset, c.TimestampMs, c.Epoch, c.Subject, c.Action, c.Cause, jsonFields(c.Fields)})
		if err != nil {
			return err
		}
	}
	return out.Flush()
}
