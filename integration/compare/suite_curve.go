package main

import (
	"fmt"
	"html"
	"math"
)

// curveFile is beside the page that has its table.
const curveFile = "performance-rates.svg"

// curve draws the end-to-end p99 of each target against the offered rate, on logarithmic scales.
// A hollow point marks a rate with which the target does not keep up.
func (r *report) curve(cases []suiteCase) []byte {
	const (
		left, right, top, bottom = 70, 620, 40, 340
		decades                  = 5 // from 1 ms
	)
	first, last := float64(cases[0].offered), float64(cases[len(cases)-1].offered)
	x := func(rate int) float64 { return left + (right-left)*math.Log(float64(rate)/first)/math.Log(last/first) }
	y := func(ms float64) float64 { return bottom - (bottom-top)*min(max(math.Log10(ms), 0), decades)/decades }
	svg := fmt.Appendf(nil, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 740 385" font-family="sans-serif" font-size="12" fill="#222">
<rect width="100%%" height="100%%" fill="white"/>
<text x="%d" y="20" font-weight="bold">End-to-end p99, ms. A hollow point does not keep up.</text>
<text x="%d" y="378" text-anchor="middle">offered records/s</text>
`, left, (left+right)/2)
	for ms := 1; ms <= int(math.Pow10(decades)); ms *= 10 {
		svg = fmt.Appendf(svg, `<path d="M%d %.0fH%d" stroke="#ddd"/><text x="%d" y="%.0f" text-anchor="end">%s</text>`+"\n",
			left, y(float64(ms)), right, left-10, y(float64(ms))+4, thousands(ms))
	}
	for _, c := range cases {
		svg = fmt.Appendf(svg, `<text x="%.0f" y="%d" text-anchor="middle">%s</text>`+"\n", x(c.offered), bottom+18, thousands(c.offered))
	}
	legend := top
	for _, target := range r.targets {
		color := curveColor(target)
		var line, points []byte
		for _, c := range cases {
			p99, ok := r.median(c.name, target, endToEnd.metric)
			if !ok {
				continue
			}
			fill := color
			if !r.keepsUp(c, target) {
				fill = "white"
			}
			line = fmt.Appendf(line, "%.0f,%.0f ", x(c.offered), y(p99))
			points = fmt.Appendf(points, `<circle cx="%.0f" cy="%.0f" r="4" stroke="%s" fill="%s"/>`, x(c.offered), y(p99), color, fill)
		}
		if line == nil {
			continue
		}
		legend += 18
		svg = fmt.Appendf(svg, `<polyline points="%s" fill="none" stroke="%s"/>%s<text x="%d" y="%d" fill="%[2]s">%[6]s</text>`+"\n",
			line, color, points, right+25, legend, html.EscapeString(target))
	}
	return append(svg, "</svg>\n"...)
}

func curveColor(target string) string {
	switch target {
	case "klamm":
		return klammColor
	case "kafka":
		return kafkaColor
	}
	return "#718096"
}
