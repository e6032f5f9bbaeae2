package fetch

import "testing"

func TestSpareItemsAreClearedAndFitTheFetch(t *testing.T) {
	for _, n := range []int{1, FewPartitions + 1, 400, 500, 501} {
		returnItems(append(make([]fetchItem, 0, 500), fetchItem{name: "used"}))
		items := takeItems(n)
		if len(items) > 0 || cap(items) < n || cap(items) > 2*n || items[:1][0].name != "" {
			t.Errorf("for %d partitions, got %d of %d items, and the first has the name %q", n, len(items), cap(items), items[:1][0].name)
		}
	}
}
