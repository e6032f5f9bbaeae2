package admin_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/admin"
)

func TestContinuedSearchFindsEachMatchOnce(t *testing.T) {
	n, _ := startWithOrders(t)
	filter, err := admin.ParseFilter(`7"`)
	n.must(err)
	for _, search := range []admin.Search{{MaxBytes: 200, MaxTime: time.Hour}, {MaxBytes: 1 << 30}} {
		search.Selection = admin.Selection{Topic: "orders", Limit: 2, Filters: []admin.Filter{filter}}
		var found []string
		stopped := false
		for remaining := int64(120); remaining > 0; {
			result, err := n.admin.Search(t.Context(), search)
			n.must(err)
			if result.Remaining >= remaining {
				t.Fatalf("the search did not advance: %+v", result)
			}
			for _, r := range result.Records {
				found = append(found, string(r.Value))
			}
			search.Before, remaining, stopped = result.Before, result.Remaining, stopped || result.Stopped
		}
		if slices.Sort(found); !stopped || len(found) != 12 || len(slices.Compact(found)) != 12 {
			t.Errorf("with %d bytes and %v: stopped %t, found %v", search.MaxBytes, search.MaxTime, stopped, found)
		}
	}
}

// inflatingDecoder decodes every value to 1 MiB of JSON.
type inflatingDecoder struct{}

func (inflatingDecoder) Decode(_ context.Context, r *admin.Record) error {
	r.DecodedValue = []byte(strings.Repeat("1", 1<<20))
	return nil
}

func TestSearchCountsDecodedBytes(t *testing.T) {
	n, _ := startWithOrders(t)
	selection := admin.Selection{Topic: "orders", Partitions: []int32{0}, Limit: 50, Decoder: inflatingDecoder{}}
	result, err := n.admin.Search(t.Context(), admin.Search{Selection: selection, MaxBytes: 3 << 20, MaxTime: time.Hour})
	n.must(err)
	if !result.Stopped || len(result.Records) != 3 || result.Remaining != 37 {
		t.Errorf("a search of 3 MiB: stopped %t, found %d records, left %d; want true, 3, 37", result.Stopped, len(result.Records), result.Remaining)
	}
}

func TestSearchPassesARecordOnWhichARegexpOutlastsItsTime(t *testing.T) {
	n := startNode(t, nil)
	n.createTopic("long", 1)
	n.produce("long", "short", strings.Repeat("x", 900_000))
	filter, err := admin.ParseWhere(`value ~ ".{1000}y"`)
	n.must(err)
	selection := admin.Selection{Topic: "long", Limit: 1, Filters: []admin.Filter{filter}}
	result, err := n.admin.Search(t.Context(), admin.Search{Selection: selection, MaxBytes: 1 << 30, MaxTime: time.Millisecond})
	n.must(err)
	if !result.Stopped || result.Unreadable != 1 || result.Remaining != 1 {
		t.Errorf("got %+v, want one unreadable record and one that remains", result)
	}
}
