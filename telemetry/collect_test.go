package telemetry

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestBlockedCollectorCostsOnlyItsOwnSeries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := New("test")
		shared := &Family{Name: "shared", Help: "Help."}
		release := make(chan struct{})
		var reads atomic.Int32
		m.Collect(func(emit Emit) {
			reads.Add(1)
			emit(shared, 1, "by", "blocked")
			<-release
		}, shared)
		m.Collect(func(emit Emit) { emit(shared, 2, "by", "free") }, shared)
		mustEndWith := func(blocked, series string) {
			t.Helper()
			var out strings.Builder
			if err := m.write(&out); err != nil {
				t.Fatal(err)
			}
			want := "\nklamm_metrics_blocked_collectors " + blocked + "\n# HELP shared Help.\n# TYPE shared gauge\n" + series
			if !strings.HasSuffix(out.String(), want) {
				t.Errorf("got:\n%s\nwant it to end with:%s", out.String(), want)
			}
		}
		for range 2 * maxScrapes {
			mustEndWith("1", "shared{by=\"free\"} 2\n")
		}
		if reads.Load() != 1 {
			t.Errorf("%d reads are blocked, want 1", reads.Load())
		}
		close(release)
		synctest.Wait()
		mustEndWith("0", "shared{by=\"blocked\"} 1\nshared{by=\"free\"} 2\n")
	})
}

func TestCollectorThatPanicsFailsOnlyItsScrape(t *testing.T) {
	m := New("test")
	family := &Family{Name: "fragile", Help: "Help."}
	var reads atomic.Int32
	m.Collect(func(emit Emit) {
		if reads.Add(1) == 1 {
			panic("broken collector")
		}
		emit(family, 1)
	}, family)
	var out strings.Builder
	func() {
		defer func() {
			if text, _ := recover().(string); !strings.Contains(text, "broken collector") {
				t.Errorf("the scrape has panicked with %q, want the collector's panic", text)
			}
		}()
		_ = m.write(&out)
	}()
	if err := m.write(&out); err != nil || !strings.Contains(out.String(), "\nfragile 1\n") {
		t.Errorf("the next scrape returns %v:\n%s", err, out.String())
	}
}
