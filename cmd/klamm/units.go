package main

import (
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/internal/base/grammar"
)

// byteRate is a flag in bytes per second, such as 50MB or 1.5GiB/s.
type byteRate int64

func (r *byteRate) Set(text string) error {
	n, err := grammar.Size(text)
	if err == nil {
		*r = byteRate(n)
	}
	return err
}

func (r *byteRate) String() string { return fmt.Sprint(float64(*r)/1e6, "MB") }

func (*byteRate) Type() string { return "rate" }

// offsetValue is pflag's int64, whose digits may also be grouped as the console prints them.
type offsetValue int64

func (o *offsetValue) Set(text string) error {
	n, err := strconv.ParseInt(text, 0, 64)
	if err != nil {
		n, err = grammar.Integer(text)
	}
	*o = offsetValue(n)
	return err
}

func (o *offsetValue) String() string { return strconv.FormatInt(int64(*o), 10) }

func (*offsetValue) Type() string { return "int" }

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

func durationFlag(cmd *cobra.Command, value *time.Duration, name string, preset time.Duration, usage string) {
	*value = preset
	cmd.Flags().Var((*durationValue)(value), name, usage)
}
