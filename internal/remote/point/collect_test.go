package point

import (
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestCollectKeepsWhatRetainedPointsAndTheirSuccessorsNeed(t *testing.T) {
	for _, test := range []struct {
		name       string
		keepFromMs int64
		delay      time.Duration
		points     int
		objects    []int64
	}{
		{"nothing has expired", 10, 0, 7, []int64{5, 10, 20, 40, 45, 60}},
		{"a fork has an older object", 25, 0, 6, []int64{10, 20, 40, 45, 60}},
		{"a partial point does not replace an atomic one", 45, 0, 5, []int64{10, 40, 45, 60}},
		{"a running copy is adopted later", 55, 0, 3, []int64{40, 45, 60}},
		{"the broker's clock is ahead", 1000, time.Hour, 7, []int64{10, 20, 40, 45, 60}},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newBackup()
			put := func(timeMs int64) Range { return must(b.put(t.Context(), NewObject(timeMs, 1, 1), []byte("x"))) }
			put(5) // of a round that has failed
			for _, p := range []struct{ timeMs, previousMs, settledMs, objectMs int64 }{
				{10, 0, 10, 10}, {20, 10, 20, 20}, {30, 10, 30, 10}, {40, 20, 40, 40}, {50, 40, 45, 40}, {60, 50, 45, 60}, {70, 60, 70, 45},
			} {
				time.Sleep(time.Minute)
				b.write(t, &Point{ID: ID{p.timeMs, p.previousMs, 1, p.timeMs != 40}, SettledMs: p.settledMs, Metadata: Metadata{Range: put(p.objectMs)}})
			}
			must(b.Collect(t.Context(), must(b.Points(t.Context())), must(b.Objects(t.Context())), Retention{KeepFromMs: test.keepFromMs, Delay: test.delay}))
			var objects []int64
			for _, o := range slices.Sorted(maps.Keys(must(b.Objects(t.Context())))) {
				objects = append(objects, o.TimeMs())
			}
			if points := must(b.Points(t.Context())); len(points) != test.points || !slices.Equal(objects, test.objects) {
				t.Errorf("%s: %d points and the objects %v stay", test.name, len(points), objects)
			}
		})
	}
}

func TestLostNamesThePageOfAMissingObject(t *testing.T) {
	b, _ := golden(t)
	p, sizes := must(b.Newest(t.Context(), new(Point))), must(b.Objects(t.Context()))
	delete(sizes, NewObject(1000, 7, 2))
	sizes[NewObject(2000, 7, 4)]--
	if lost := must(b.Lost(t.Context(), p, sizes)); !slices.Equal(lost, []Object{NewObject(1000, 7, 3), NewObject(2000, 7, 4)}) {
		t.Errorf("got %v", lost)
	}
}
