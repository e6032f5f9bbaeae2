package backup_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/broker/internal/buckettest"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/point"
)

func TestOlderPointsAreThinnedButHeldOnesStay(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		const interval = 10 * time.Minute
		c.DeleteDelay, c.Schedule = point.Day, point.Schedule{HourlyAfter: time.Hour}
		b := c.Start(1)
		topic, excluded := c.CreateTopic("t", "", b), c.CreateTopic("x", "", b)
		excluded.Write("a")
		c.Configure(fmt.Sprint("klamm.backup.interval.ms=", interval.Milliseconds()))
		for i := range 6 * time.Hour / interval {
			if i == 3 {
				c.Configure("klamm.backup.exclude.topics=x")
			}
			topic.Write(strings.Repeat("v", 5000))
			c.Pass(interval)
		}
		newest := b.Backup.Status().Newest
		var early []string
		for _, p := range slices.Backward(c.Points()) {
			if p.Time().Hour() < 3 {
				early = append(early, p.Time().Format("15:04"))
			}
		}
		if got := strings.Join(early, " "); got != "00:00 00:30 01:00 02:00" || newest.Losses != nil {
			t.Errorf("the points of %q stay, with the losses %+v and the holds %+v", got, newest.Losses, newest.Holds)
		}
		wantWhole(c)
	})
}

// TestCostOfAThinnedMonth measures what each day of a backup costs, for 50 partitions that get 1 KiB
// between two points, and scales that to 30 days with the manual's settings. It takes minutes.
func TestCostOfAThinnedMonth(t *testing.T) {
	if os.Getenv("KLAMM_SOAK") == "" {
		t.Skip("set KLAMM_SOAK=1")
	}
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		const partitions, days = 50, 5
		c.DeleteDelay, c.Schedule = 30*point.Day, point.Schedule{HourlyAfter: point.Day, DailyAfter: 3 * point.Day}
		b, began := c.Start(1), time.Now()
		var topics []*buckettest.Topic
		for i := range partitions {
			topics = append(topics, c.CreateTopic(fmt.Sprint("t", i), "segment.bytes=1048576", b))
		}
		c.Configure("klamm.backup.interval.ms=60000")
		// The last hours let the thinning catch up with the end of a day.
		for time.Since(began) < days*point.Day+3*time.Hour {
			for _, topic := range topics {
				topic.WriteUncommitted(strings.Repeat("v", 954))
			}
			c.Pass(time.Minute)
		}
		daily := float64(partitions*topics[0].LogOn(b).Size()) / (float64(time.Since(began)) / float64(point.Day))

		// A day ends with the point at midnight, which merges that day's records.
		var factors [days + 1]float64
		objects, err := c.Stored().Store.List(t.Context(), objectstore.Query{Prefix: c.StoreID.String() + "/backup/"})
		c.Must(err)
		for _, o := range objects {
			factors[max(o.Modified.Sub(began)-time.Minute, 0)/point.Day] += float64(o.Size) / daily
		}
		withDailyPoints, withHourlyPoints, withAllPoints := factors[1], factors[3], factors[4]
		month := (6*withHourlyPoints + 23*withDailyPoints) / 29
		t.Logf("a day takes %.2f times the size of its records with daily points, %.2f with hourly ones, and %.2f with nearly all", withDailyPoints, withHourlyPoints, withAllPoints)
		t.Logf("with hourly points from the second day and daily ones from the eighth, the 29 days beyond the first take %.2f times", month)
		if month > 1.5 || withDailyPoints < 1 {
			t.Errorf("got the factor %.2f, want at most 1.5; by day: %.2f", month, factors)
		}
	})
}

func TestADamagedHourlyPointKeepsItsObjectsAndStopsNoThinning(t *testing.T) {
	buckettest.Run(t, func(t *testing.T, c *buckettest.Cluster) {
		const interval = 20 * time.Minute
		c.DeleteDelay, c.Schedule = point.Day, point.Schedule{HourlyAfter: time.Hour}
		b := c.Start(1)
		topic := c.CreateTopic("t", "", b)
		c.Configure(fmt.Sprint("klamm.backup.interval.ms=", interval.Milliseconds()))
		pointsOf := func(hour int) []point.Listed {
			return slices.DeleteFunc(c.Points(), func(p point.Listed) bool { return p.Time().Hour() != hour })
		}
		var damaged *point.Point
		for i := range 7 * time.Hour / interval {
			topic.Write(strings.Repeat("v", 5000))
			c.Pass(interval)
			if i == 3 {
				first := pointsOf(1)[len(pointsOf(1))-1]
				var err error
				damaged, err = c.Stored().Read(t.Context(), first.ID)
				c.Must(err)
				c.Bucket.Corrupt(c.Stored().Key(first.ID), 70)
			}
		}
		if err := b.Backup.Status().Collection.Err; err != nil || len(pointsOf(3)) != 1 {
			t.Errorf("%d points of the fourth hour stay, and the collection reports %v", len(pointsOf(3)), err)
		}
		sizes, err := c.Stored().Objects(t.Context())
		c.Must(err)
		if lost, err := c.Stored().Lost(t.Context(), damaged, sizes); lost != nil || err != nil {
			t.Errorf("the damaged point has lost the objects %v: %v", lost, err)
		}
	})
}
