package topiccmd

import (
	"context"
	"fmt"
	"io"
	"sync"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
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

// unreadableCheck reports the records that a search has left out although they may match.
type unreadableCheck struct {
	out      io.Writer
	decoding bool
	count    int
	first    string // the position of the first such record
}

// report warns of the first record at once, because a consumer may never end.
func (c *unreadableCheck) report(r *admin.Record) {
	c.count++
	if c.count > 1 {
		return
	}
	c.first = fmt.Sprintf("offset %d of %s-%d", r.Offset, r.Topic, r.Partition)
	if r.DecodeError != "" { // warningDecoder gives the reason
		return
	}
	advice := ""
	if !c.decoding {
		advice = "; if it has a schema, pass --decode or --schema-registry"
	}
	fmt.Fprintf(c.out, "klamm: warning: --where skips %s, whose key or value is not JSON%s\n", c.first, advice)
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
