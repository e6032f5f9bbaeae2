package main

import (
	"cmp"
	"fmt"
	"html"
	"math"
	"strconv"
	"strings"
)

// bar is one row of the chart.
type bar struct {
	label     string
	advantage float64
}

const klammColor, kafkaColor = "#2b6cb0", "#c05621"

// bars returns the first measure of each load in the page's generated tables, and every measure of any table in
// which Kafka is better. The page is the source, because its tables can come from different runs.
func bars(page string) (rows []bar) {
	generated, load := false, ""
	for line := range strings.Lines(page) {
		if marker, ok := strings.CutPrefix(line, "<!-- make compare: "); ok {
			generated = strings.HasPrefix(marker, "begin")
		}
		cells := strings.Split(strings.TrimPrefix(line, "| "), " | ")
		if len(cells) < 5 {
			continue
		}
		load = cmp.Or(cells[0], load)
		digits := strings.ReplaceAll(strings.Trim(cells[4], "*× |\n"), ",", "")
		factor, err := strconv.ParseFloat(digits, 64) // a heading has no ratio
		if err == nil && ((generated && cells[0] != "") || factor < 1) {
			rows = append(rows, bar{load + ": " + cells[1], factor})
		}
	}
	return rows
}

// chart draws klamm's advantage over Kafka as SVG bars on a logarithmic scale.
func chart(page string) []byte {
	const (
		width, top, rowHeight = 920, 50, 18
		labelsEnd, axis       = 440, 540 // the axis is at a factor of 1
		perDoubling           = 45
	)
	rows := bars(page)
	bottom := top + rowHeight*len(rows)
	x := func(factor float64) float64 { return axis + perDoubling*min(max(math.Log2(factor), -2), 7) }
	svg := fmt.Appendf(nil, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" font-family="sans-serif" font-size="12" fill="#222">
<rect width="100%%" height="100%%" fill="white"/>
<text x="%d" y="18" text-anchor="middle" font-weight="bold">← Kafka is better | klamm is better →</text>
`, width, bottom+10, axis)
	for factor := 0.5; factor <= 128; factor *= 2 {
		svg = fmt.Appendf(svg, `<path d="M%[1]d %[2]dV%[3]d" stroke="#ddd"/><text x="%[1]d" y="%[4]d" text-anchor="middle">%[5]g×</text>`+"\n",
			int(x(factor)), top-4, bottom, top-10, factor)
	}
	for i, c := range rows {
		y, end, color := top+rowHeight*i, x(c.advantage), klammColor
		if end < axis {
			color = kafkaColor
		}
		svg = fmt.Appendf(svg, `<text x="%d" y="%d" text-anchor="end">%s</text><rect x="%.0f" y="%d" width="%.0f" height="12" fill="%s"/><text x="%.0f" y="%[2]d">%[9]s×</text>`+"\n",
			labelsEnd, y+12, html.EscapeString(c.label), min(end, axis), y+2, math.Abs(end-axis), color, max(end, axis)+5, twoDigits(c.advantage))
	}
	return append(svg, "</svg>\n"...)
}
