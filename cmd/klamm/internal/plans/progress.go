package plans

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/termsafe"
)

// Display draws a progress bar on a terminal. Elsewhere it prints a line now and then.
type Display struct {
	out     io.Writer
	moves   int
	bytes   int64
	bar     cli.ProgressBar // without a writer unless out is a terminal
	printed time.Time
}

// NewDisplay returns a display for a total of moves and bytes.
func NewDisplay(out io.Writer, moves int, bytes int64) *Display {
	d := &Display{out: out, moves: moves, bytes: bytes}
	if raw := termsafe.Unwrap(out); cli.IsTerminal(raw) {
		d.bar.Out = raw
	}
	return d
}

// Update shows the latest progress.
func (d *Display) Update(p admin.Progress) {
	text := fmt.Sprintf("%d of %d partitions, %s of %s", p.Moves, d.moves, grammar.FormatSize(p.Bytes), grammar.FormatSize(d.bytes))
	if time.Since(d.printed) >= 10*time.Second && (d.bar.Out == nil || p.Waiting != "") {
		d.bar.Erase()
		fmt.Fprintln(d.out, strings.TrimSuffix(text+"; "+termsafe.Line(p.Waiting), "; "))
		d.printed = time.Now()
	}
	if d.bar.Out != nil {
		d.bar.Draw(20, float64(p.Bytes+int64(p.Moves))/float64(max(1, d.bytes+int64(d.moves))), text)
	}
}

// Erase removes the progress bar.
func (d *Display) Erase() { d.bar.Erase() }
