package inspect

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// Event is one record that concerns an object.
type Event struct {
	Offset      int64
	TimestampMs int64
	Epoch       protocol.ControllerEpoch
	Record      string // its type; "" for the state in a snapshot
	Cause       string // "" if the record has none
	Changes     []Change

	object Object
}

// History is what happened to objects, as far back as the source reaches.
type History struct {
	Events []Event
	Image  *metadata.Image // the state at the end
	// From is the first offset that the history covers. If it is not 0, the history begins with the
	// state in a snapshot.
	From int64

	newestOnly bool // as in Extent
	logStart   int64
}

// LoadHistory is ReadHistory of Files(path).
func LoadHistory(path string, at At, objects ...Object) (*History, error) {
	return ReadHistory(Files(path), at, objects...)
}

// ReadHistory reads the history of objects up to a moment.
func ReadHistory(src Source, at At, objects ...Object) (*History, error) {
	return again(func() (*History, error) {
		past := newHistory(objects)
		img, err := load(src, at, past)
		if err != nil {
			return nil, err
		}
		return past.finish(img), nil
	})
}

// of returns the events of one object.
func (h *History) of(o Object) []Event {
	var events []Event
	for _, e := range h.Events {
		if e.object == o {
			events = append(events, e)
		}
	}
	return events
}

// Has reports whether the history has an event of the object.
func (h *History) Has(o Object) bool {
	return slices.ContainsFunc(h.Events, func(e Event) bool { return e.object == o })
}

// history builds a History.
type history struct {
	History
	objects []Object
	names   topicNames
	voters  string // as of the last record
	settled int    // events before the open transaction; −1 without one
}

func newHistory(objects []Object) *history {
	return &history{objects: objects, names: topicNames{}, settled: -1}
}

// finish drops the events of an open transaction.
func (h *history) finish(img *metadata.Image) *History {
	if h.settled >= 0 {
		h.Events = h.Events[:h.settled]
	}
	h.Image = img
	return &h.History
}

func (h *history) begin(img *metadata.Image, voters *record.Voters, extent Extent) {
	h.newestOnly, h.logStart = extent.NewestOnly, extent.Start
	h.From = img.Offset() + 1
	for t := range img.Topics() {
		h.names[t.ID] = t.Name
	}
	for _, o := range h.objects {
		if changes := o.changes(metadata.Empty(), img, nil); len(changes) > 0 {
			h.Events = append(h.Events, Event{
				Offset: img.Offset(), TimestampMs: img.TimestampMs(), Epoch: img.Epoch(), Changes: changes, object: o,
			})
		}
	}
	h.control(voters, Event{Offset: img.Offset(), TimestampMs: img.TimestampMs(), Epoch: img.Epoch()})
}

func (h *history) replay(delta *metadata.Delta, e record.Entry, epoch protocol.ControllerEpoch) error {
	switch r := e.Record.(type) {
	case nil:
		h.control(e.Control, Event{Offset: e.Offset, TimestampMs: e.TimestampMs, Epoch: epoch})
		return nil
	case *record.Topic:
		h.names[r.TopicID] = r.Name
	case *record.BeginTransaction:
		h.settled = len(h.Events)
	case *record.EndTransaction:
		h.settled = -1
	case *record.AbortTransaction:
		if h.settled >= 0 {
			h.Events = h.Events[:h.settled]
		}
		h.settled = -1
	}
	touched := slices.ContainsFunc(h.objects, func(o Object) bool { return o.touchedBy(e.Record, h.names.of) })
	if !touched {
		return delta.Replay(e.Record)
	}
	before := delta.Apply(e.Offset-1, epoch, e.TimestampMs)
	if err := delta.Replay(e.Record); err != nil {
		return err
	}
	after := delta.Apply(e.Offset, epoch, e.TimestampMs)
	for _, o := range h.objects {
		if !o.touchedBy(e.Record, h.names.of) {
			continue
		}
		event := Event{
			Offset: e.Offset, TimestampMs: e.TimestampMs, Epoch: epoch, Record: record.Name(e.Record),
			Cause: record.CauseOf(e.Record), Changes: o.changes(before, after, e.Record), object: o,
		}
		if len(event.Changes) > 0 || !h.incidental(e.Record) {
			h.Events = append(h.Events, event)
		}
	}
	return nil
}

// incidental reports whether a record names no object. Such a record concerns only the objects that
// it changes.
func (h *history) incidental(rec record.Record) bool {
	switch rec.(type) {
	case *record.ClearELR, *record.RemoveAccessControlEntry, *record.RemoveTopic:
		return true
	}
	return false
}

// ShowHistory prints the history of an object: a line for each record followed by its changes, or
// one JSON object per record.
func ShowHistory(w io.Writer, h *History, o Object, opts Options) error {
	out := bufio.NewWriter(w)
	if !opts.JSON {
		fmt.Fprintf(out, "%s, %s\n", o, h.span())
	}
	events := h.of(o)
	if len(events) == 0 && !opts.JSON {
		fmt.Fprintln(out, "no records found")
	}
	for _, e := range events {
		if opts.JSON {
			e.writeJSON(out)
			continue
		}
		fmt.Fprintf(out, "\noffset %d  %s  epoch %d  %s\n", e.Offset, timeText(e.TimestampMs), e.Epoch, e.title())
		if e.gone() {
			fmt.Fprintln(out, "  gone")
			continue
		}
		for _, c := range JoinACLs(e.Changes) {
			fmt.Fprintf(out, "  %s: %s\n", c.Path, c.text())
		}
	}
	return out.Flush()
}

// span says what the history covers.
func (h *History) span() string {
	switch last := h.Image.Offset(); {
	case h.From == 0:
		return fmt.Sprintf("offsets 0 to %d, the whole log", last)
	case h.From > last:
		return fmt.Sprintf("offset %d, a snapshot: no log is available for its history", last)
	case h.newestOnly:
		return fmt.Sprintf("offsets %d to %d, after the newest snapshot: a node's directory may hold earlier records", h.From, last)
	case h.logStart > 0 && h.logStart < h.From:
		return fmt.Sprintf("offsets %d to %d, after a snapshot: klamm metadata dump prints the records from offset %d", h.From, last, h.logStart)
	default:
		return fmt.Sprintf("offsets %d to %d, after a snapshot: earlier records were deleted", h.From, last)
	}
}

func (e *Event) title() string {
	switch {
	case e.Record == "":
		return "state in the snapshot"
	case e.Cause == "":
		return e.Record + " (no cause recorded)"
	}
	return e.Record + "  " + printable(e.Cause)
}

// gone reports whether the record removes the object.
func (e *Event) gone() bool {
	return e.Record == record.Name(&record.RemoveTopic{}) || e.Record == record.Name(&record.UnregisterBroker{})
}

func (c Change) text() string {
	from, to := c.Text()
	switch {
	case c.From == "":
		return to
	case c.To == "":
		return from + " -> gone"
	}
	return from + " -> " + to
}

func (e *Event) writeJSON(out *bufio.Writer) {
	line := struct {
		Offset    int64        `json:"offset"`
		Timestamp int64        `json:"timestamp"`
		Epoch     int32        `json:"epoch"`
		Type      string       `json:"type,omitempty"`
		Cause     string       `json:"cause,omitempty"`
		Changes   []jsonChange `json:"changes"`
	}{e.Offset, e.TimestampMs, int32(e.Epoch), e.Record, e.Cause, jsonChanges(e.Changes)}
	writeLine(out, line)
}

// writeLine writes a value as one line of JSON. Flush returns a write error.
func writeLine(out *bufio.Writer, value any) {
	var line bytes.Buffer
	encoder := json.NewEncoder(&line)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		panic(fmt.Sprintf("inspect: cannot encode %T: %v", value, err))
	}
	_, _ = line.WriteTo(out)
}

type jsonChange struct {
	Path string          `json:"path"`
	From json.RawMessage `json:"from"`
	To   json.RawMessage `json:"to"`
}

func jsonChanges(changes []Change) []jsonChange {
	list := make([]jsonChange, len(changes))
	for i, c := range changes {
		list[i] = jsonChange{c.Path, raw(c.From), raw(c.To)}
	}
	return list
}

// raw returns a value of a Change as JSON, or nil if it is absent.
func raw(value string) json.RawMessage {
	if value == "" {
		return nil
	}
	return json.RawMessage(value)
}

func timeText(ms int64) string {
	if ms < 0 {
		return "-"
	}
	return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z")
}

// printable escapes a cause for a terminal, because it can contain a name that a client chose.
func printable(cause string) string {
	if strings.ContainsFunc(cause, func(c rune) bool { return !unicode.IsPrint(c) }) {
		return strconv.Quote(cause)
	}
	return cause
}
