package dump

import (
	"bufio"
	"encoding/json"
	"fmt"
	"unicode/utf8"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/protocol/batch"
)

// writer prints the lines of a dump as text or as JSON. Flush returns its write errors.
type writer struct {
	*bufio.Writer
	json bool
}

// fields are the members of one line's JSON object.
type fields map[string]any

func (w *writer) line(kind string, f fields, format string, args ...any) {
	if w.json {
		w.object(kind, f)
	} else {
		fmt.Fprintf(w, format+"\n", args...)
	}
}

func (w *writer) object(kind string, f fields) {
	f["type"] = kind
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	_ = e.Encode(f) // all values can be encoded
}

func (w *writer) error(err error) {
	w.line("error", fields{"error": err.Error()}, "| error: %v", err)
}

func (w *writer) producer(p producer.Entry) {
	f := fields{
		"producerId": p.ID, "producerEpoch": p.Epoch, "coordinatorEpoch": p.CoordinatorEpoch,
		"currentTxnFirstOffset": p.TxnFirstOffset, "lastTimestamp": p.LastTimestamp,
	}
	if p.Count > 0 {
		b := p.Batches[p.Count-1]
		f["firstSequence"], f["lastSequence"], f["lastOffset"] = b.FirstSequence(), b.LastSequence, b.LastOffset
	}
	w.object("producer", f)
}

// batchFields returns nil for a text dump, which then builds no map for each batch.
func (w *writer) batchFields(stored, b batch.Batch, position int64, timeName string, valid bool) fields {
	if !w.json {
		return nil
	}
	f := fields{
		"baseOffset":           b.BaseOffset(),
		"lastOffset":           b.LastOffset(),
		"count":                b.RecordCount(),
		"baseSequence":         b.BaseSequence(),
		"lastSequence":         b.LastSequence(),
		"producerId":           b.ProducerID(),
		"producerEpoch":        b.ProducerEpoch(),
		"partitionLeaderEpoch": b.LeaderEpoch(),
		"isTransactional":      b.IsTransactional(),
		"isControl":            b.IsControl(),
		"position":             position,
		"timestampType":        timeName,
		"maxTimestamp":         b.MaxTimestamp(),
		"size":                 stored.Size(),
		"magic":                stored.Magic(),
		"codec":                codecNames[stored.Codec()],
		"crc":                  stored.CRC(),
		"isValid":              valid,
	}
	if b.Attributes()&deleteHorizonBit != 0 {
		f["deleteHorizonMs"] = b.BaseTimestamp()
	}
	return f
}

// record adds a record's offset and contents to f, and prints it.
func (w *writer) record(b batch.Batch, r batch.Record, f fields, opts Options) {
	headers := []fields{}
	for h := range r.Headers.All() {
		headers = append(headers, fields{"key": h.Key, "value": jsonBytes(h.Value)})
	}
	f["offset"], f["headers"] = b.BaseOffset()+int64(r.OffsetDelta), headers
	f["key"], f["value"] = jsonBytes(r.Key), jsonBytes(r.Value)
	if marker, ok := controlMarker(b, r); ok {
		f["control"] = marker
	} else if opts.Secret != nil && opts.Secret(opts.topic, r.Value) {
		f["value"], f["redacted"] = nil, true
	} else if text := opts.Texts[opts.topic]; text != nil {
		if key, value, ok := text(r.Key, r.Value); ok {
			f["key"], f["value"] = key, value
		}
	}
	w.object("record", f)
}

// jsonBytes is null, a string if b is valid UTF-8, or else {"base64": "..."}.
func jsonBytes(b []byte) any {
	switch {
	case b == nil:
		return nil
	case utf8.Valid(b):
		return string(b)
	}
	return fields{"base64": b}
}
