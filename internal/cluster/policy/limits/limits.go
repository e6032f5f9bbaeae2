// Package limits reads the value of klamm.policy.config.limits, and compares values with a limit:
//
//	retention.ms=1h..30d,min.insync.replicas=2..,compression.type=lz4|zstd
//
// It does not know the topic configs. Package config checks the names and types.
package limits

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/klamm/klamm/internal/base/grammar"
)

// Syntax describes an entry of the list.
const Syntax = "KEY=MIN..MAX, KEY=MIN.., KEY=..MAX or KEY=VALUE|VALUE"

// maxLimits exceeds the number of topic configs, each of which may have one limit.
const maxLimits = 64

// Limit holds the values that one topic config may have.
type Limit struct {
	Key string
	// Text is the entry after its equals sign.
	Text string
	// Words are the allowed values, or the allowed items of a list. They are nil for a range.
	Words []string
	// Min and Max are the inclusive ends of a range. An open end is infinite.
	Min, Max float64
}

// Parse reads a list of limits. Durations and sizes may have a unit.
func Parse(text string) ([]Limit, error) {
	var all []Limit
	if strings.TrimSpace(text) == "" {
		return nil, nil
	}
	for entry := range strings.SplitSeq(text, ",") {
		l, err := parseEntry(entry)
		switch {
		case err != nil:
			return nil, fmt.Errorf("%.100q %w", strings.TrimSpace(entry), err)
		case slices.ContainsFunc(all, func(other Limit) bool { return other.Key == l.Key }):
			return nil, fmt.Errorf("%.100q has two limits", l.Key)
		case len(all) == maxLimits:
			return nil, fmt.Errorf("there are more than %d limits", maxLimits)
		}
		all = append(all, l)
	}
	return all, nil
}

func parseEntry(entry string) (Limit, error) {
	key, text, _ := strings.Cut(entry, "=")
	l := Limit{Key: strings.TrimSpace(key), Text: strings.TrimSpace(text), Min: math.Inf(-1), Max: math.Inf(1)}
	low, high, isRange := strings.Cut(l.Text, "..")
	if _, isNumber := l.bound(l.Text); !isRange && isNumber {
		high, isRange = low, true
	}
	valid := l.Key != "" && low+high != ""
	if !isRange {
		for word := range strings.SplitSeq(l.Text, "|") {
			l.Words = append(l.Words, strings.TrimSpace(word))
		}
		valid = valid && !slices.Contains(l.Words, "")
	}
	if valid && isRange && low != "" {
		l.Min, valid = l.bound(low)
	}
	if valid && isRange && high != "" {
		l.Max, valid = l.bound(high)
	}
	switch {
	case !valid || strings.Contains(l.Text, "..."):
		return l, fmt.Errorf("is not %s", Syntax)
	case l.Min > l.Max:
		return l, errors.New("is an empty range, because its minimum exceeds its maximum")
	}
	return l, nil
}

// bound reads one end of a range.
func (l Limit) bound(text string) (float64, bool) {
	n, err := strconv.ParseFloat(grammar.WithoutUnit(l.Key, strings.TrimSpace(text)), 64)
	return l.rank(n), err == nil && !math.IsNaN(n) && !math.IsInf(n, 0)
}

// rank makes an unlimited retention larger than any other. A local retention of -2 follows the total
// one, and so has no limit of its own either.
func (l Limit) rank(n float64) float64 {
	if key := strings.TrimPrefix(l.Key, "local."); n < 0 && (key == "retention.ms" || key == "retention.bytes") {
		return math.Inf(1)
	}
	return n
}

// Value is the value of a topic config: a number for a range, and otherwise a word or the items of a list.
type Value struct {
	Number float64
	Words  []string
}

// Allows reports whether a value is within the limit.
func (l Limit) Allows(v Value) bool { return l.AllowsChange(Value{Number: math.NaN()}, v) }

// AllowsChange reports whether the later value is within the limit, or else no further from it than
// the earlier one, and on the same side.
func (l Limit) AllowsChange(before, after Value) bool {
	if l.Words == nil {
		from, to := l.rank(before.Number), l.rank(after.Number)
		return (to >= l.Min || to >= from) && (to <= l.Max || to <= from)
	}
	return !slices.ContainsFunc(after.Words, func(word string) bool {
		same := func(other string) bool { return strings.EqualFold(other, word) } // a boolean may have any case
		return !slices.ContainsFunc(l.Words, same) && !slices.ContainsFunc(before.Words, same)
	})
}
