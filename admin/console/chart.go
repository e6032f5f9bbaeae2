package console

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// chart is a plot of lag. Coordinates are percentages of its width and height, from the top left.
type chart struct {
	Line, Area string // SVG paths
	Points     []chartPoint
	Top        int64 // the lag at the upper edge
	From, To   time.Time
}

// chartPoint is the strip of the chart that shows one sample's value on hover.
type chartPoint struct {
	X, Width string
	Time     time.Time
	Lag      int64
}

// Middle is the lag at half the height.
func (c *chart) Middle() int64 { return c.Top / 2 }

// plot returns nil for fewer than two samples. Unknown samples interrupt the line.
func plot(samples []lagSample) *chart {
	if len(samples) < 2 {
		return nil
	}
	first, last := samples[0].timeMs, samples[len(samples)-1].timeMs
	c := &chart{From: time.UnixMilli(first), To: time.UnixMilli(last)}
	for _, s := range samples {
		c.Top = max(c.Top, s.lag)
	}
	c.Top = roundUp(c.Top)
	x := func(s lagSample) float64 { return 100 * float64(s.timeMs-first) / float64(max(last-first, 1)) }
	width := 100 / float64(len(samples)-1)
	for len(samples) > 0 {
		known := slices.IndexFunc(samples, func(s lagSample) bool { return s.lag < 0 })
		if known < 0 {
			known = len(samples)
		}
		var points []string
		for _, s := range samples[:known] {
			points = append(points, fmt.Sprintf("%.2f,%.2f", x(s), 100-100*float64(s.lag)/float64(c.Top)))
			c.Points = append(c.Points, chartPoint{percent(x(s) - width/2), percent(width), time.UnixMilli(s.timeMs), s.lag})
		}
		if known > 0 {
			c.Line += "M" + strings.Join(points, "L") + "h0"
			c.Area += fmt.Sprintf("M%.2f,100L%sV100Z", x(samples[0]), strings.Join(points, "L"))
		}
		samples = samples[min(known+1, len(samples)):]
	}
	return c
}

func percent(value float64) string { return fmt.Sprintf("%.2f", value) }

// roundUp returns an even, round number that is at least n.
func roundUp(n int64) int64 {
	for scale := int64(1); scale < math.MaxInt64/100; scale *= 10 {
		for _, step := range []int64{10, 20, 40, 60, 80} {
			if step*scale >= n {
				return step * scale
			}
		}
	}
	return math.MaxInt64
}
