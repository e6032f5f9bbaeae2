// Package clientregexp limits the work that a client's regular expression can cause.
//
// That work does not follow from the length. Go's parser builds a table of up to 5 KiB for the
// three bytes \pL, and visits every character of a range to fold its case. The compiler writes
// out counted repetitions.
package clientregexp

import (
	"errors"
	"fmt"
	"regexp/syntax"
	"strings"
	"sync"
	"sync/atomic"
	"unicode/utf8"
)

const (
	// maxWideClasses limits the Unicode classes, and the ranges that may end beyond ASCII.
	maxWideClasses = 100
	// maxSize limits an expression with its counted repetitions written out, and so the work of
	// matching it. A protocol string without them always fits.
	maxSize = 1 << 16
	// shortBytes is the length up to which parsing costs about as much as any other request.
	shortBytes = 256
	// maxQueued limits the calls that run or wait in a Queue. It is fixed, because it bounds the wait of the last.
	maxQueued = 16
)

// Check returns an error unless the expression is valid RE2 and within the limits.
func Check(expr string) error {
	if n := countWideClasses(expr); n > maxWideClasses {
		return fmt.Errorf("it has %d Unicode classes and non-ASCII ranges, and the limit is %d", n, maxWideClasses)
	}
	parsed, err := syntax.Parse(expr, syntax.Perl)
	if err == nil && expandedSize(parsed) > maxSize {
		return fmt.Errorf("it expands to more than %d elements", maxSize)
	}
	return err
}

// countWideClasses does not parse, so it also counts literal text that looks like a class.
func countWideClasses(expr string) int {
	n := strings.Count(expr, `\p`) + strings.Count(expr, `\P`) + strings.Count(expr, `-\x{`)
	for i := 1; i < len(expr); i++ {
		if expr[i-1] == '-' && expr[i] >= utf8.RuneSelf {
			n++
		}
	}
	return n
}

func expandedSize(re *syntax.Regexp) int {
	size := 1
	if re.Op == syntax.OpLiteral {
		size = len(re.Rune)
	}
	for _, sub := range re.Sub {
		size += expandedSize(sub)
	}
	return size * max(re.Min, re.Max, 1)
}

// ErrBusy is returned by a Queue that is full.
var ErrBusy = errors.New("too many regular expressions are waiting to be evaluated")

// Queue runs the work on expressions one at a time. Its zero value is ready for use.
type Queue struct {
	queued  atomic.Int32
	running sync.Mutex
}

// Do returns the result of work, or ErrBusy without calling it.
func (q *Queue) Do(work func() error) error {
	defer q.queued.Add(-1)
	if q.queued.Add(1) > maxQueued {
		return ErrBusy
	}
	q.running.Lock()
	defer q.running.Unlock()
	return work()
}

// Check calls check, which wraps the function Check. An expression that is cheap to parse or to
// refuse bypasses the queue, so that costly ones cannot keep it out.
func (q *Queue) Check(expr string, check func(string) error) error {
	if wide := countWideClasses(expr); wide > maxWideClasses || (wide == 0 && len(expr) <= shortBytes) {
		return check(expr)
	}
	return q.Do(func() error { return check(expr) })
}
