package api

import (
	"testing"

	"github.com/klamm/klamm/internal/cluster/mirrorgroups"
)

func TestUnfinishedCopyReportsTheLowerStartOffset(t *testing.T) {
	const startOffset = 12
	for name, c := range map[string]struct {
		listed mirrorgroups.Position
		want   int64
	}{
		"a finished copy":        {mirrorgroups.Position{}, startOffset},
		"an unfinished rewind":   {mirrorgroups.Position{Stale: true, Offset: 9}, 9},
		"an unfinished advance":  {mirrorgroups.Position{Stale: true, Offset: 20}, startOffset},
		"an unfinished deletion": {mirrorgroups.Position{Stale: true, Offset: mirrorgroups.NoOffset}, startOffset},
	} {
		if got := shareOffset(c.listed, startOffset); got != c.want {
			t.Errorf("%s is at offset %d, want %d", name, got, c.want)
		}
	}
}
