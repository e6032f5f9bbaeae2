package telemetry

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// exposition builds Prometheus's text format for the families of one scrape. The
// Prometheus client allocates, validates and sorts objects for each series, which took
// most of the time of a scrape with thousands of partitions.
type exposition struct {
	families []*Family // in order of their first series
	lines    map[*Family]*[]byte
	sizes    map[*Family]int // bytes in the previous scrape, so that buffers need not grow
	order    []int           // scratch space for sorting labels
}

func newExposition() *exposition { return &exposition{lines: make(map[*Family]*[]byte)} }

var (
	helpEscaper  = strings.NewReplacer(`\`, `\\`, "\n", `\n`)
	labelEscaper = strings.NewReplacer(`\`, `\\`, "\n", `\n`, `"`, `\"`)
)

// emit is an Emit.
func (e *exposition) emit(f *Family, value float64, labels ...string) {
	kind := "gauge"
	if f.Counter {
		kind = "counter"
	}
	buf := e.linesOf(f, kind)
	*buf = e.appendSeries(*buf, f.Name, value, labels)
}

// emitHistogram adds the series of one histogram. counts has one entry more than bounds.
func (e *exposition) emitHistogram(f *Family, bounds []time.Duration, counts []uint64, seconds float64, labels []string) {
	buf := e.linesOf(f, "histogram")
	bucket := append([]string{"le", ""}, labels...)
	var total uint64
	for i, n := range counts {
		total += n
		bucket[1] = "+Inf"
		if i < len(bounds) {
			bucket[1] = strconv.FormatFloat(bounds[i].Seconds(), 'g', -1, 64)
		}
		*buf = e.appendSeries(*buf, f.Name+"_bucket", float64(total), bucket)
	}
	*buf = e.appendSeries(*buf, f.Name+"_sum", seconds, labels)
	*buf = e.appendSeries(*buf, f.Name+"_count", float64(total), labels)
}

// linesOf returns the text of a family, which starts with its header.
func (e *exposition) linesOf(f *Family, kind string) *[]byte {
	buf := e.lines[f]
	if buf == nil {
		last := e.sizes[f]
		buf = new(fmt.Appendf(make([]byte, 0, last+last/16), "# HELP %s %s\n# TYPE %[1]s %[3]s\n", f.Name, helpEscaper.Replace(f.Help), kind))
		e.lines[f] = buf
		e.families = append(e.families, f)
	}
	return buf
}

func (e *exposition) appendSeries(buf []byte, name string, value float64, labels []string) []byte {
	buf = append(buf, name...)
	separator := byte('{')
	for _, i := range e.sorted(labels) {
		buf = append(append(buf, separator), labels[i]...)
		buf = append(append(append(buf, `="`...), labelEscaper.Replace(validText(labels[i+1]))...), '"')
		separator = ','
	}
	if separator == ',' {
		buf = append(buf, '}')
	}
	buf = append(buf, ' ')
	if whole := int64(value); float64(whole) == value {
		buf = strconv.AppendInt(buf, whole, 10)
	} else {
		buf = strconv.AppendFloat(buf, value, 'g', -1, 64)
	}
	return append(buf, '\n')
}

// sorted returns the positions of the label names in alphabetical order.
func (e *exposition) sorted(labels []string) []int {
	e.order = e.order[:0]
	for i := 0; i+1 < len(labels); i += 2 {
		e.order = append(e.order, i)
	}
	slices.SortFunc(e.order, func(a, b int) int { return strings.Compare(labels[a], labels[b]) })
	return e.order
}

// validText quotes a label value that is not UTF-8. Clients choose some values, such as
// the names of groups.
func validText(value string) string {
	if utf8.ValidString(value) {
		return value
	}
	return strconv.QuoteToASCII(value)
}

// merge takes over the series of another exposition.
func (e *exposition) merge(other *exposition) {
	for _, f := range other.families {
		text := other.lines[f]
		if own := e.lines[f]; own != nil {
			const headerLines = 2
			*own = append(*own, bytes.SplitN(*text, []byte("\n"), headerLines+1)[headerLines]...)
			continue
		}
		e.lines[f] = text
		e.families = append(e.families, f)
	}
}

func (e *exposition) writeTo(w io.Writer) error {
	for _, f := range e.families {
		if _, err := w.Write(*e.lines[f]); err != nil {
			return err
		}
	}
	return nil
}

func (e *exposition) currentSizes() map[*Family]int {
	sizes := make(map[*Family]int, len(e.lines))
	for f, buf := range e.lines {
		sizes[f] = len(*buf)
	}
	return sizes
}
