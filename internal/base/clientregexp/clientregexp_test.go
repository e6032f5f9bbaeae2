package clientregexp

import (
	"errors"
	"runtime"
	"strings"
	"testing"
)

func allocatedBy(do func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	do()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

func TestWideClassesAreRefusedBeforeParsing(t *testing.T) {
	for _, class := range []string{`\pL`, `\PL`, `[\p{Lu}]`, `(?i)[B-\x{1e900}]`, "(?i)[B-\U0001e900]"} {
		if err := Check(strings.Repeat(class, 3)); err != nil {
			t.Errorf("three of %s: %v", class, err)
		}
		var err error
		expr := strings.Repeat(class, 30_000/len(class))
		if bytes := allocatedBy(func() { err = Check(expr) }); err == nil || bytes > uint64(len(expr)) {
			t.Errorf("30 KB of %s allocated %d bytes: %v", class, bytes, err)
		}
	}
}

func TestFullQueueRefusesOnlyCostlyExpressions(t *testing.T) {
	var q Queue
	release, results := make(chan struct{}), make(chan error)
	for range maxQueued + 1 {
		go func() { results <- q.Do(func() error { <-release; return nil }) }()
	}
	if err := <-results; !errors.Is(err, ErrBusy) {
		t.Errorf("the call beyond the limit: %v", err)
	}
	for expr, want := range map[string]error{`orders-\d{4}`: nil, `\pL`: ErrBusy, strings.Repeat(".", shortBytes+1): ErrBusy} {
		if err := q.Check(expr, Check); !errors.Is(err, want) {
			t.Errorf("%.20s: got %v, want %v", expr, err, want)
		}
	}
	close(release)
	for range maxQueued {
		if err := <-results; err != nil {
			t.Errorf("a queued call: %v", err)
		}
	}
	if err := q.Check(`\pL`, Check); err != nil {
		t.Errorf("after the queue has drained: %v", err)
	}
}

func FuzzCheck(f *testing.F) {
	for _, seed := range []string{`\pL`, `(?i)[^\p{Greek}a-z]|`, `(a{30}){30}`, `\Q\p\E.`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, piece string) {
		expr := strings.Repeat(piece, 32767/max(len(piece), 1))
		if bytes := allocatedBy(func() { _ = Check(expr) }); bytes > 32<<20 {
			t.Errorf("repetitions of %q allocated %d bytes", piece, bytes)
		}
	})
}
