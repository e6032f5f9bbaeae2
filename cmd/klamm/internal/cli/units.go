package cli

import (
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/internal/base/grammar"
)

// ByteRate is a flag in bytes per second, such as 50MB or 1.5GiB/s.
type ByteRate int64

// Set parses a size with an optional unit.
func (r *ByteRate) Set(text string) error {
	n, err := grammar.Size(text)
	if err == nil {
		*r = ByteRate(n)
	}
	return err
}

func (r *ByteRate) String() string { return fmt.Sprint(float64(*r)/1e6, "MB") }

func (*ByteRate) Type() string { return "rate" }

// OffsetValue is pflag's int64, whose digits may also be grouped as the console prints them.
type OffsetValue int64

func (o *OffsetValue) Set(text string) error {
	n, err := strconv.ParseInt(text, 0, 64)
	if err != nil {
		n, err = grammar.Integer(text)
	}
	*o = OffsetValue(n)
	return err
}

func (o *OffsetValue) String() string { return strconv.FormatInt(int64(*o), 10) }

func (*OffsetValue) Type() string { return "int" }

// durationValue is pflag's, with the units of package grammar.
type durationValue time.Duration

func (d *durationValue) Set(text string) error {
	parsed, err := grammar.Duration(text)
	*d = durationValue(parsed)
	return err
}

func (d *durationValue) String() string {
	if *d == 0 {
		return "0" // which the help leaves out
	}
	return time.Duration(*d).String()
}

func (*durationValue) Type() string { return "duration" }

// DurationFlag adds a flag that takes the units of package grammar, as in 7d.
func DurationFlag(cmd *cobra.Command, value *time.Duration, name string, preset time.Duration, usage string) {
	*value = preset
	cmd.Flags().Var((*durationValue)(value), name, usage)
}
