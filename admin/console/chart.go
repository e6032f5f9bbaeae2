package console

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	g "maragu.dev/gomponents"
)

// sample is a figure at one time.
type sample struct {
	timeMs int64
	value  float64
}

// unknown is the value of a sample that could not be taken.
const unknown = -1

// chart is a plot of samples. Coordinates are percentages of its width and height, from the top left.
type chart struct {
	line, area string // SVG paths
	strips     []strip
	top        int64 // the value at the upper edge
	from, to   time.Time
}

// strip is the part of a chart that shows one sample's value on hover.
type strip struct {
	x, width float64
	sample
}

func (c *chart) svg(label string, more ...any) g.Node {
	return el("svg.plot", attrs("viewBox", "0 0 100 100", "preserveAspectRatio", "none", "role", "img", "aria-label", label),
		el("path.area", attrs("d", c.area)), el("path.line", attrs("d", c.line)), group(more...))
}

func (c *chart) withAxes(label string) g.Node {
	return el("div.chart",
		el("div.y", el("span", number(c.top)), el("span", number(c.top/2)), el("span", 0)),
		c.svg(label, el("path.grid", attrs("d", "M0,0H100M0,50H100")), g.Map(c.strips, func(s strip) g.Node {
			return el("rect", attrs("x", percent(s.x), "width", percent(s.width), "height", "100"), el("title", utc(time.UnixMilli(s.timeMs)), ": ", rate{records: s.value}.recordsText()))
		})),
		timeAxis(c.from, c.to))
}

func timeAxis(from, to time.Time) g.Node {
	return el("div.x", el("span", utc(from)), el("span", utc(to)))
}

// plot returns nil for fewer than two samples. Unknown samples interrupt the line.
func plot(samples []sample) *chart {
	if len(samples) < 2 {
		return nil
	}
	first, last := samples[0].timeMs, samples[len(samples)-1].timeMs
	c := &chart{from: time.UnixMilli(first), to: time.UnixMilli(last)}
	for _, s := range samples {
		c.top = max(c.top, int64(math.Ceil(min(s.value, math.MaxInt64/2))))
	}
	c.top = roundUp(c.top)
	x := func(s sample) float64 { return 100 * float64(s.timeMs-first) / float64(max(last-first, 1)) }
	width := 100 / float64(len(samples)-1)
	for len(samples) > 0 {
		known := slices.IndexFunc(samples, func(s sample) bool { return s.value < 0 })
		if known < 0 {
			known = len(samples)
		}
		var points []string
		for _, s := range samples[:known] {
			points = append(points, fmt.Sprintf("%.2f,%.2f", x(s), 100-100*s.value/float64(c.top)))
			c.strips = append(c.strips, strip{x(s) - width/2, width, s})
		}
		if known > 0 {
			c.line += "M" + strings.Join(points, "L") + "h0"
			c.area += fmt.Sprintf("M%.2f,100L%sV100Z", x(samples[0]), strings.Join(points, "L"))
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
