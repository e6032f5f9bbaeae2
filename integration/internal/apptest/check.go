//go:build integration

package apptest

import (
	"fmt"
	"strconv"
)

// Keys is the number of keys among which the counting applications divide the input.
const Keys = 17

// A Check returns the first defect in the results of the input numbers below inputs.
type Check func(results []Result, inputs int) error

// exactlyOnce checks that each input has one result.
func exactlyOnce(results []Result, inputs int) error {
	first := make(map[int]Result)
	for _, r := range results {
		if r.Number < 0 || r.Number >= inputs {
			return fmt.Errorf("%+v is not the result of any of the %d inputs", r, inputs)
		}
		if earlier, ok := first[r.Number]; ok {
			return fmt.Errorf("%+v duplicates %+v", r, earlier)
		}
		first[r.Number] = r
	}
	for n := range inputs {
		if _, ok := first[n]; !ok {
			return fmt.Errorf("%d of %d inputs are lost, the first is %d", inputs-len(first), inputs, n)
		}
	}
	return nil
}

// Counted is exactlyOnce, and checks that the results of each key count 1, 2, 3 and so on.
// State that was restored from too early or too late a point breaks that sequence.
func Counted(results []Result, inputs int) error {
	if err := exactlyOnce(results, inputs); err != nil {
		return err
	}
	counts := make(map[string]int)
	for _, r := range results {
		key := strconv.Itoa(r.Number % Keys)
		if counts[key]++; r.Key != key || r.Count != counts[key] {
			return fmt.Errorf("%+v should have key %s and count %d", r, key, counts[key])
		}
	}
	return nil
}

// Copied is exactlyOnce, and checks that each output partition keeps the order of each
// input partition or file.
func Copied(results []Result, inputs int) error {
	if err := exactlyOnce(results, inputs); err != nil {
		return err
	}
	var last [Partitions][Partitions]int
	for _, r := range results {
		previous := &last[r.Partition][r.Number%Partitions]
		if r.Number < *previous {
			return fmt.Errorf("%+v is out of order: it follows number %d", r, *previous)
		}
		*previous = r.Number
	}
	return nil
}
