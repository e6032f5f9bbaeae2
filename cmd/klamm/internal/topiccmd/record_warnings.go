package topiccmd

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/internal/decode"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/termsafe"
)

// truncationCheck reports the records that are printed in part.
type truncationCheck struct {
	out   io.Writer
	print func([]admin.Record) error
	count int
}

func (c *truncationCheck) handle(records []admin.Record) error {
	for _, r := range records {
		if r.Truncated {
			c.count++
			fmt.Fprintf(c.out, "klamm: warning: offset %d of %s-%d: %s\n", r.Offset, r.Topic, r.Partition, r.DecodeError)
		}
	}
	return c.print(records)
}

func (c *truncationCheck) result() error {
	if c.count == 0 {
		return nil
	}
	return fmt.Errorf("%d record(s) were truncated; raise --max-record-size to print them whole", c.count)
}

// warningDecoder reports the first record that does not fit its schema, even if a filter drops it.
type warningDecoder struct {
	admin.Decoder
	out      io.Writer
	filtered bool
	once     sync.Once
}

func (d *warningDecoder) Decode(ctx context.Context, r *admin.Record) error {
	err := d.Decoder.Decode(ctx, r)
	if r.DecodeError != "" {
		d.once.Do(func() {
			how := "printed"
			if d.filtered {
				how = "filtered and printed"
			}
			fmt.Fprintf(d.out, "klamm: warning: offset %d of %s-%d is %s undecoded, as others may be: %s\n", r.Offset, r.Topic, r.Partition, how, termsafe.Line(r.DecodeError))
		})
	}
	return err
}

// schemaHint says once how to decode the records that have a schema's ID.
type schemaHint struct {
	out     io.Writer
	advice  string // empty if no hint is due
	isGiven bool
}

// before returns a function that gives the hint for the records that it prints.
func (h *schemaHint) before(print func([]admin.Record) error) func([]admin.Record) error {
	return func(records []admin.Record) error {
		for i := 0; i < len(records) && h.advice != "" && !h.isGiven; i++ {
			r := records[i]
			if r.DecodeError != "" || strings.HasPrefix(r.Topic, "__") {
				continue
			}
			decode.Identify(&r)
			if part, s := encodedPart(&r); s != nil && s.Encoding == admin.Encoded {
				h.give(fmt.Sprintf("the %s at %s seems to have the ID of schema %s", part, positionOf(&r), s.ID))
			}
		}
		return print(records)
	}
}

func (h *schemaHint) give(finding string) {
	fmt.Fprintf(h.out, "klamm: warning: %s; to decode it, %s\n", finding, termsafe.Line(h.advice))
	h.isGiven = true
}

// encodedPart returns the part that is most likely to have a schema, among the parts that are not decoded.
func encodedPart(r *admin.Record) (name string, _ *admin.Schema) {
	switch key, value := r.Encodings(); {
	case value != admin.NotEncoded:
		return "value", r.ValueSchema
	case key != admin.NotEncoded:
		return "key", r.KeySchema
	}
	return "", nil
}

func positionOf(r *admin.Record) string {
	return fmt.Sprintf("offset %d of %s-%d", r.Offset, r.Topic, r.Partition)
}

// unreadableCheck reports the records that a search has left out although they may match.
type unreadableCheck struct {
	out  io.Writer
	hint *schemaHint
	// hasOwnReasons is set unless a warningDecoder reports why a record was not decoded.
	hasOwnReasons bool
	comparesKeys  bool // a filter is key=TEXT
	count         int
	first         string // the position of the first such record
}

// report warns of the first record at once, because a consumer may never end.
func (c *unreadableCheck) report(r *admin.Record) {
	c.count++
	if c.count > 1 {
		return
	}
	c.first = positionOf(r)
	otherwise := ""
	if len(r.Key) == decode.NumberBytes || len(r.Value) == decode.NumberBytes {
		otherwise = "; if the topic has binary numbers and no schemas, pass --decode=false"
	}
	switch _, s := encodedPart(r); {
	case r.DecodeError != "" && c.hasOwnReasons:
		fmt.Fprintf(c.out, "klamm: warning: the search skips %s: %s%s\n", c.first, termsafe.Line(r.DecodeError), otherwise)
	case r.DecodeError != "":
	case s != nil && s.ID != "" && c.hint.advice != "":
		c.hint.advice += otherwise
		c.hint.give(fmt.Sprintf("the search skips %s, whose key or value seems to have a schema", c.first))
	case bytes.HasPrefix(r.DecodedKey, []byte("{")) && c.comparesKeys:
		fmt.Fprintf(c.out, "klamm: warning: the search skips %s, whose key has fields; compare a field, as in --where 'key.id == 7'\n", c.first)
	default:
		fmt.Fprintf(c.out, "klamm: warning: the search skips %s, whose key or value is not JSON\n", c.first)
	}
}

func (c *unreadableCheck) result() error {
	if c.count == 0 {
		return nil
	}
	return fmt.Errorf("the search is incomplete: %d record(s) could not be read and may match; the first is %s", c.count, c.first)
}

func warnOfHints(cmd *cobra.Command, filters []admin.Filter) {
	for _, filter := range filters {
		for _, hint := range filter.Hints() {
			cli.Warnf(cmd, "%s", hint)
		}
	}
}
