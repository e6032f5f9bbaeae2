//go:build integration

package clients

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// keys is the number of keys among which the counting applications divide the input.
const keys = 17

// A check returns the first defect in the results of the input numbers below inputs.
type outputCheck func(results []result, inputs int) error

// exactlyOnce checks that each input has one result.
func exactlyOnce(results []result, inputs int) error {
	first := make(map[int]result)
	for _, r := range results {
		if r.number < 0 || r.number >= inputs {
			return fmt.Errorf("%+v is not the result of any of the %d inputs", r, inputs)
		}
		if earlier, ok := first[r.number]; ok {
			return fmt.Errorf("%+v duplicates %+v", r, earlier)
		}
		first[r.number] = r
	}
	for n := range inputs {
		if _, ok := first[n]; !ok {
			return fmt.Errorf("%d of %d inputs are lost, the first is %d", inputs-len(first), inputs, n)
		}
	}
	return nil
}

// counted is exactlyOnce, and checks that the results of each key count 1, 2, 3 and so on.
// State that was restored from too early or too late a point breaks that sequence.
func counted(results []result, inputs int) error {
	if err := exactlyOnce(results, inputs); err != nil {
		return err
	}
	counts := make(map[string]int)
	for _, r := range results {
		key := strconv.Itoa(r.number % keys)
		if counts[key]++; r.key != key || r.count != counts[key] {
			return fmt.Errorf("%+v should have key %s and count %d", r, key, counts[key])
		}
	}
	return nil
}

// copied is exactlyOnce, and checks that each output partition keeps the order of each
// input partition or file.
func copied(results []result, inputs int) error {
	if err := exactlyOnce(results, inputs); err != nil {
		return err
	}
	var last [pipelinePartitions][pipelinePartitions]int
	for _, r := range results {
		previous := &last[r.partition][r.number%pipelinePartitions]
		if r.number < *previous {
			return fmt.Errorf("%+v is out of order: it follows number %d", r, *previous)
		}
		*previous = r.number
	}
	return nil
}

func TestChecksDetectWrongResults(t *testing.T) {
	const inputs = 2 * keys
	var exact []result
	for n := range inputs {
		exact = append(exact, result{offset: int64(n), key: strconv.Itoa(n % keys), number: n, count: n/keys + 1})
	}
	for _, c := range []struct {
		name   string
		check  outputCheck
		damage func(r []result) []result
		want   string
	}{
		{"lost record", counted, func(r []result) []result { return r[:inputs-1] }, "are lost"},
		{"duplicate", copied, func(r []result) []result { return append(r, r[inputs-1]) }, "duplicates"},
		{"unknown record", copied, func(r []result) []result { return append(r, result{number: inputs}) }, "not the result"},
		{"lost state", counted, func(r []result) []result { r[keys].count--; return r }, "count 2"},
		{"aborted state", counted, func(r []result) []result { r[keys].count++; return r }, "count 2"},
		{"reordering", copied, func(r []result) []result { slices.Reverse(r); return r }, "out of order"},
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
