package backups

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

func TestAWrongClockDoesNotSilentlyChangeThePointOfATime(t *testing.T) {
	const halfHour = 1_800_000
	for name, test := range map[string]struct {
		// A point is stored every 10 s, from the time 0. These are the times that they claim.
		claimedMs []int64
		atMs      int64
		want      int
		warning   string
	}{
		"right":            {[]int64{-50, 9950, 19_950}, 9960, 1, ""},
		"behind":           {[]int64{0, 1, 2, 3}, 15_000, 1, "2 point(s) are left out"},
		"behind and named": {[]int64{0, 1, 2, 3}, 2, 2, ""},
		"ahead":            {[]int64{0, halfHour, halfHour + 1}, 15_000, 0, "--at 2000-01-01T00:30:00"},
		"a copy":           {[]int64{-halfHour, -halfHour + 10_000}, -halfHour + 5000, 0, "unless the backup is a copy"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, began := Store{Backup: point.Backup{Cluster: remote.Cluster{Store: memstore.New(), ID: protocol.UUID{1}}}}, time.Now().UnixMilli()
			checkpoint, err := s.Backup.WriteMetadata(t.Context(), point.NewObject(1, 1, 1), metadata.Empty())
			var id point.ID
			for i := 0; i < len(test.claimedMs) && err == nil; i++ {
				id = point.ID{TimeMs: began + test.claimedMs[i], PreviousMs: id.TimeMs, Atomic: true}
				s.Points, err = slices.Insert(s.Points, 0, id), s.Backup.Write(t.Context(), &point.Point{ID: id, Metadata: checkpoint})
				time.Sleep(10 * time.Second)
			}
			if err != nil {
				t.Fatal(err)
			}
			c, err := s.Choose(t.Context(), Query{At: time.UnixMilli(began + test.atMs)})
			warnings := strings.Join(c.Warnings, "\n")
			if err != nil || c.Point.ID.TimeMs != began+test.claimedMs[test.want] || !strings.Contains(warnings, test.warning) || test.warning == "" && warnings != "" {
				t.Errorf("%s: got %+v, %q and %v; want point %d and %q", name, c.Point, warnings, err, test.want, test.warning)
			}
		})
	}
}
