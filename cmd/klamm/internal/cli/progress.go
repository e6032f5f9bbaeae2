package cli

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/klamm/klamm/internal/base/termsafe"
)

// ProgressBar redraws one line of a terminal.
type ProgressBar struct {
	Out  io.Writer
	line string
}

// Update shows the progress of reading bytes.
func (p *ProgressBar) Update(done, total int64) {
	p.Draw(40, float64(done)/float64(max(total, 1)), fmt.Sprintf("of %d MiB", total>>20))
}

// Draw shows a share between 0 and 1 as a bar of the given width, followed by text.
func (p *ProgressBar) Draw(width int, share float64, text string) {
	p.drawLine(formatBar(width, share, text))
}

func formatBar(width int, share float64, text string) string {
	return fmt.Sprintf("[%-*s] %5.1f%% %s", width, strings.Repeat("#", int(share*float64(width))), 100*share, text)
}

func (p *ProgressBar) drawLine(line string) {
	if line != p.line {
		fmt.Fprintf(p.Out, "\r%-*s", len(p.line), line)
		p.line = line
	}
}

// Erase clears the line, if a bar has been drawn.
func (p *ProgressBar) Erase() {
	if p.line != "" {
		fmt.Fprintf(p.Out, "\r%*s\r", len(p.line), "")
		p.line = ""
	}
}

// fileOf returns the file behind a command's writer.
func fileOf(out io.Writer) (_ *os.File, ok bool) {
	out = termsafe.Unwrap(out)
	if shared, ok := out.(sharedTerminal); ok {
		out = shared.out
	}
	f, ok := out.(*os.File)
	return f, ok
}

// IsTerminal reports whether a writer is a character device.
func IsTerminal(out io.Writer) bool {
	f, ok := fileOf(out)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}
