package admin

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/klamm/klamm/protocol"
)

func TestOffsetThatLooksLikeATimeIsRefusedUnlessTheLogIsThatLong(t *testing.T) {
	for _, c := range []struct {
		offset, end int64
		want        string
	}{
		{1798541571, 10, "write 2026-12-29T10:52:51Z"},
		{1798541571868, 10, "write 2026-12-29T10:52:51.868Z"},
		{1798541571868001, 10, "write 2026-12-29T10:52:51.868001Z"},
		{1798541571868001002, 10, "write 2026-12-29T10:52:51.868001002Z"},
		{1798541571, 1798541571, "<nil>"},
		{1798541571, 1798541000, "<nil>"},
		{999999999, 10, "<nil>"},
		{9999999999, 10, "<nil>"},
		{math.MaxInt64, 10, "<nil>"},
	} {
		if got := fmt.Sprint(Position{offset: c.offset}.check(c.end)); !strings.HasSuffix(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestListedEndIsNeverBelowTheStart(t *testing.T) {
	failed := listed{offset: -1, err: protocol.ErrRequestTimedOut}
	for name, tc := range map[string]struct{ start, end, want listed }{
		"the end is above":     {listed{offset: 3}, listed{offset: 5}, listed{offset: 5}},
		"the end is below":     {listed{offset: 7}, listed{offset: 5}, listed{offset: 7}},
		"the end is unknown":   {listed{offset: 7}, failed, failed},
		"the start is unknown": {failed, listed{offset: 5}, listed{offset: 5}},
	} {
		key := topicIndex{"t", 0}
		ends := map[topicIndex]listed{key: tc.end}
		raiseEndsToStarts(map[topicIndex]listed{key: tc.start}, ends)
		if ends[key] != tc.want {
			t.Errorf("%s: got %+v, want %+v", name, ends[key], tc.want)
		}
	}
}
