package inspect

import (
	"bufio"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol/batch"
)

// summary counts the selected records of one snapshot, or of all segments of the log.
type summary struct {
	Kind    string   `json:"kind"` // snapshot or log
	Files   []string `json:"files"`
	Batches int64    `json:"batches"`
	// BatchBytes is the size of the batches that hold the records, including all headers.
	BatchBytes int64 `json:"batchBytes"`
	tally
	// First and Last are nil without records.
	First *place       `json:"first"`
	Last  *place       `json:"last"`
	Types []*typeTally `json:"types"` // most bytes first
}

// tally counts records and the bytes of their values.
type tally struct {
	Records int64 `json:"records"`
	Bytes   int64 `json:"bytes"`
}

type typeTally struct {
	Type string `json:"type"`
	tally
	short string
}

type place struct {
	Offset      int64 `json:"offset"`
	TimestampMs int64 `json:"timestamp"`
}

type problem struct {
	File     string `json:"file"`
	Position int64  `json:"position"`
	Error    string `json:"error"`
}

// summaryPrinter collects summaries, and prints them at the end.
type summaryPrinter struct {
	out       *bufio.Writer
	asJSON    bool
	part      *part
	summaries []*summary
	problems  []problem
}

func (p *summaryPrinter) begin(of *part) {
	if p.part == nil || p.part.isCheckpoint || of.isCheckpoint {
		p.summaries = append(p.summaries, &summary{Kind: "log", Types: []*typeTally{}})
	}
	p.part = of
	s := p.current()
	s.Files = append(s.Files, of.path)
}

func (p *summaryPrinter) current() *summary {
	s := p.summaries[len(p.summaries)-1]
	if p.part.isCheckpoint { // which a renamed snapshot shows only in its first batch
		s.Kind = "snapshot"
	}
	return s
}

func (p *summaryPrinter) batch(b batch.Batch, _ int64) {
	s := p.current()
	s.Batches++
	s.BatchBytes += int64(len(b))
}

func (p *summaryPrinter) record(_ batch.Batch, e record.Entry) {
	s, name := p.current(), typeName(e)
	if s.First == nil {
		s.First, s.Last = &place{e.Offset, e.TimestampMs}, &place{}
	}
	*s.Last = place{e.Offset, e.TimestampMs}
	i := slices.IndexFunc(s.Types, func(t *typeTally) bool { return t.Type == name })
	if i < 0 {
		i, s.Types = len(s.Types), append(s.Types, &typeTally{Type: name, short: compactType(e)})
	}
	for _, t := range []*tally{&s.tally, &s.Types[i].tally} {
		t.Records++
		t.Bytes += int64(e.Size)
	}
}

func (p *summaryPrinter) trouble(position int64, err error) {
	p.problems = append(p.problems, problem{p.part.path, position, err.Error()})
}

func (p *summaryPrinter) end() {
	for _, s := range p.summaries {
		slices.SortFunc(s.Types, func(a, b *typeTally) int {
			return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), strings.Compare(a.Type, b.Type))
		})
	}
	if p.asJSON {
		writeLine(p.out, struct {
			Summaries []*summary `json:"summaries"`
			Problems  []problem  `json:"problems"`
		}{append([]*summary{}, p.summaries...), append([]problem{}, p.problems...)})
		return
	}
	// A filter can leave a part without records.
	shown := slices.DeleteFunc(slices.Clone(p.summaries), func(s *summary) bool { return s.Records == 0 })
	if len(shown) == 0 {
		fmt.Fprintln(p.out, "no records found")
	}
	for i, s := range shown {
		if i > 0 {
			fmt.Fprintln(p.out)
		}
		s.print(p.out)
	}
	for _, problem := range p.problems {
		fmt.Fprintf(p.out, "\nerror: %s: %s\n", termsafe.Line(problem.File), problem.Error)
	}
}

func (s *summary) print(out *bufio.Writer) {
	fmt.Fprintf(out, "%s %s", s.Kind, termsafe.Line(s.Files[0]))
	if len(s.Files) > 1 {
		fmt.Fprintf(out, " and %d later segment(s)", len(s.Files)-1)
	}
	fmt.Fprintf(out, "\n%s in %d batch(es)", grammar.FormatSize(s.BatchBytes), s.Batches)
	if s.Kind == "log" {
		fmt.Fprintf(out, ", offsets %d to %d, %s to %s", s.First.Offset, s.Last.Offset, timeText(s.First.TimestampMs), timeText(s.Last.TimestampMs))
	}
	fmt.Fprint(out, "\n\n")
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "TYPE\tRECORDS\tSIZE\tSHARE")
	for _, t := range slices.Concat(s.Types, []*typeTally{{short: "total", tally: s.tally}}) {
		fmt.Fprintf(table, "%s\t%d\t%s\t%.1f%%\n", t.short, t.Records, grammar.FormatSize(t.Bytes), 100*float64(t.Bytes)/float64(s.Bytes))
	}
	_ = table.Flush() // out returns the error again
}
