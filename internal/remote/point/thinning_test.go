package point

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/protocol"
)

// listing returns a chain of points from text such as "0:10 0:30p 1:05", which has hours and minutes,
// and a p for a point that is not atomic. The store's clock agrees with their times.
func listing(text string) (points []Listed) {
	var previousMs int64
	for field := range strings.FieldsSeq(text) {
		id := ID{TimeMs: timeOf(field), PreviousMs: previousMs, Atomic: !strings.HasSuffix(field, "p")}
		points, previousMs = slices.Insert(points, 0, Listed{ID: id, Written: id.Time()}), id.TimeMs
	}
	return points
}

func timeOf(text string) int64 {
	var hours, minutes time.Duration
	must(fmt.Sscanf(text, "%d:%d", &hours, &minutes))
	return (100*Day + hours*time.Hour + minutes*time.Minute).Milliseconds()
}

func clockOf(ms int64) string {
	minutes := (ms - timeOf("0:00")) / time.Minute.Milliseconds()
	return fmt.Sprintf("%d:%02d", minutes/60, minutes%60)
}

func survivors(points []Listed, t Thinning) string {
	var left []string
	for _, p := range slices.Backward(points) {
		if !t.Removes(p.TimeMs) {
			left = append(left, clockOf(p.TimeMs))
		}
	}
	return strings.Join(left, " ")
}

func TestThinningKeepsTheFirstPointOfEachPeriod(t *testing.T) {
	both := Schedule{HourlyAfter: time.Hour, DailyAfter: Day}
	for name, test := range map[string]struct {
		schedule             Schedule
		points, pinned, want string
	}{
		"no schedule":                {Schedule{}, "0:10 0:20 99:00", "", "0:10 0:20 99:00"},
		"hours":                      {both, "0:10 0:20 1:05 1:10 1:20 2:15", "", "0:10 1:05 1:20 2:15"},
		"days":                       {both, "0:10 5:00 24:10 25:00 26:30 26:40 50:00", "", "0:10 24:10 26:30 50:00"},
		"only days":                  {Schedule{DailyAfter: Day}, "0:10 5:00 26:30 26:40 50:00", "", "0:10 26:30 26:40 50:00"},
		"an atomic point comes late": {both, "0:10p 0:20 0:30 5:00", "", "0:20 5:00"},
		"no point is atomic":         {both, "0:10p 0:20p 5:00", "", "0:10 5:00"},
		"the backup is failing":      {both, "0:10 0:20 0:30 5:00p 99:00p", "", "0:10 0:20 0:30 5:00 99:00"},
		"a held point":               {both, "0:10 0:20 0:30 0:40p 0:50p 0:55 50:00", "0:50", "0:10 0:30 0:50 50:00"},
	} {
		var pinnedMs []int64
		for field := range strings.FieldsSeq(test.pinned) {
			pinnedMs = append(pinnedMs, timeOf(field))
		}
		points := listing(test.points)
		if got := survivors(points, test.schedule.Thin(points, Thinning{}, pinnedMs)); got != test.want {
			t.Errorf("%s: %q stay, want %q", name, got, test.want)
		}
	}
}

func TestAWrongClockThinsNothing(t *testing.T) {
	points := listing("0:10 0:20 0:30 99:00")
	points[0].Written = points[1].Written.Add(time.Minute)
	if got := (Schedule{HourlyAfter: time.Hour}).Thin(points, Thinning{}, nil); got.BeforeMs != 0 {
		t.Errorf("got %+v", got)
	}
}

func TestTurningThinningOffKeepsWhatIsLeft(t *testing.T) {
	points := listing("0:10 0:20 1:05 1:10 5:00")
	earlier := Schedule{HourlyAfter: time.Hour}.Thin(points, Thinning{}, nil)
	if got := survivors(points, Schedule{}.Thin(points, earlier, nil)); got != "0:10 1:05 5:00" {
		t.Errorf("%q stay", got)
	}
}

// Each point has an object of its own, and one that it shares with the points of the same three hours.
func TestThinnedPointsStayWholeAndTheirObjectsGo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const interval, delay = 25 * time.Minute, 3 * Day
		b, schedule := newBackup(), Schedule{HourlyAfter: 2 * time.Hour, DailyAfter: Day}
		p, shared := new(Point), Range{}
		var thinning Thinning
		for range 4 * Day / interval {
			time.Sleep(interval)
			nowMs := time.Now().UnixMilli()
			if Begins(3*time.Hour, p.ID.TimeMs, nowMs) {
				shared = must(b.put(t.Context(), NewObject(nowMs, 1, 1), []byte("shared")))
			}
			own := Extent{Range: must(b.put(t.Context(), NewObject(nowMs, 1, 2), []byte("own"))), End: 1}
			p = b.write(t, &Point{
				ID: ID{nowMs, p.ID.TimeMs, 1, true}, SettledMs: nowMs, KeepFromMs: nowMs - delay.Milliseconds(), Thinning: thinning, Metadata: Metadata{Range: shared},
				Topics: []Topic{{ID: protocol.UUID{1}.String(), Partitions: []Partition{{End: 1, Extents: []Extent{own}}}}},
			})
			if !Begins(5*time.Hour, p.ID.PreviousMs, nowMs) {
				continue
			}
			left := must(b.Collect(t.Context(), must(b.Points(t.Context())), must(b.Objects(t.Context())), Retention{KeepFromMs: p.KeepFromMs, Delay: delay, Thinning: p.Thinning}))
			thinning = schedule.Thin(left, p.Thinning, nil)
			if gaps := p.Gaps(must(b.Points(t.Context()))); gaps != nil {
				t.Fatalf("thinned points count as lost: %v", gaps)
			}
		}
		points, sizes := must(b.Points(t.Context())), must(b.Objects(t.Context()))
		unused := maps.Clone(sizes)
		for _, l := range points {
			kept := must(b.Read(t.Context(), l.ID))
			if lost := must(b.Lost(t.Context(), kept, sizes)); lost != nil {
				t.Errorf("the point of %v lacks %v", l.Time(), lost)
			}
			for o := range must(b.Ranges(t.Context(), kept)) {
				delete(unused, o)
			}
		}
		// The thinning lags by up to two collections.
		if most := 4 + 34 + int(12*time.Hour/interval); len(points) > most || len(points) < 3+22 || len(unused) > 0 {
			t.Errorf("%d points stay, want 25 to %d; no point needs %v", len(points), most, unused)
		}
	})
}

func TestGapsAreThePointsThatShouldExist(t *testing.T) {
	const all = "0:10 0:20 1:05 1:10 1:20 1:30 1:40"
	thinned := Thinning{BeforeMs: timeOf("1:15"), KeptMs: []int64{timeOf("0:10"), timeOf("1:05")}}
	for name, test := range map[string]struct {
		newest        Point
		deleted, want string
	}{
		"none":              {Point{}, "", ""},
		"in the middle":     {Point{}, "1:05 1:10 1:30", "1:20..1:30 0:20..1:10"},
		"the oldest":        {Point{OldestMs: timeOf("0:10")}, "0:10 0:20", "0:10..0:20"},
		"expired":           {Point{ExpiredMs: timeOf("1:00")}, "0:10 0:20", ""},
		"a longer delay":    {Point{ExpiredMs: timeOf("1:00"), KeepFromMs: 1}, "0:10 0:20", ""},
		"thinned":           {Point{Thinning: thinned}, "0:20 1:10", ""},
		"an hourly one":     {Point{Thinning: thinned}, "0:20 1:05 1:10", "0:10..1:05"},
		"a held one":        {Point{ExpiredMs: timeOf("1:00"), Holds: []Hold{{PointMs: timeOf("0:20")}}}, "0:20", "0:10..0:20"},
		"a loss once known": {Point{Losses: []Loss{{timeOf("1:00"), timeOf("1:10"), true}}}, "1:10", ""},
	} {
		points := slices.DeleteFunc(listing(all), func(l Listed) bool { return slices.Contains(strings.Fields(test.deleted), clockOf(l.TimeMs)) })
		var got []string
		for _, gap := range test.newest.Gaps(points) {
			got = append(got, clockOf(gap.FromMs)+".."+clockOf(gap.ToMs))
		}
		if strings.Join(got, " ") != test.want {
			t.Errorf("%s: got the gaps %q, want %q", name, got, test.want)
		}
	}
}

func TestAPointListsFewLosses(t *testing.T) {
	var losses []Loss
	for ms := int64(10); ms <= 1000; ms += 10 {
		losses = WithLoss(losses, Loss{FromMs: ms, ToMs: ms + 1})
	}
	if last := losses[len(losses)-1]; len(losses) != maxLosses || last != (Loss{FromMs: 10 * maxLosses, ToMs: 1001}) {
		t.Errorf("got %d losses, the last of them %+v", len(losses), last)
	}
}
