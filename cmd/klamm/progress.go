package main

import (
	"fmt"
	"io"
	"strings"
)

// progressBar redraws one line of a terminal.
type progressBar struct {
	out  io.Writer
	line string
}

// update shows the progress of reading bytes.
func (p *progressBar) update(done, total int64) {
	p.draw(40, float64(done)/float64(max(total, 1)), fmt.Sprintf("of %d MiB", total>>20))
}

// draw shows a share between 0 and 1 as a bar of the given width, followed by text.
func (p *progressBar) draw(width int, share float64, text string) {
	if line := fmt.Sprintf("[%-*s] %5.1f%% %s", width, strings.Repeat("#", int(share*float64(width))), 100*share, text); line != p.line {
		fmt.Fprintf(p.out, "\r%-*s", len(p.line), line)
		p.line = line
	}
}

func (p *progressBar) erase() {
	if p.line != "" {
		fmt.Fprintf(p.out, "\r%*s\r", len(p.line), "")
		p.line = ""
	}
}
