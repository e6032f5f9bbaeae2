//go:build integration

package apptest

import (
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestChecksDetectWrongResults(t *testing.T) {
	const inputs = 2 * Keys
	var exact []Result
	for n := range inputs {
		exact = append(exact, Result{Offset: int64(n), Key: strconv.Itoa(n % Keys), Number: n, Count: n/Keys + 1})
	}
	for _, c := range []struct {
		name   string
		check  Check
		damage func(r []Result) []Result
		want   string
	}{
		{"lost record", Counted, func(r []Result) []Result { return r[:inputs-1] }, "are lost"},
		{"duplicate", Copied, func(r []Result) []Result { return append(r, r[inputs-1]) }, "duplicates"},
		{"unknown record", Copied, func(r []Result) []Result { return append(r, Result{Number: inputs}) }, "not the result"},
		{"lost state", Counted, func(r []Result) []Result { r[Keys].Count--; return r }, "count 2"},
		{"aborted state", Counted, func(r []Result) []Result { r[Keys].Count++; return r }, "count 2"},
		{"reordering", Copied, func(r []Result) []Result { slices.Reverse(r); return r }, "out of order"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if err := c.check(exact, inputs); err != nil {
				t.Errorf("exact results: %v", err)
			}
			if err := c.check(c.damage(slices.Clone(exact)), inputs); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want an error with %q", err, c.want)
			}
		})
	}
}
