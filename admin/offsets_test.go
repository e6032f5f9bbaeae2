package admin

import (
	"fmt"
	"math"
	"strings"
	"testing"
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
