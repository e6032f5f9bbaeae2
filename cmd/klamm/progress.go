package main

import (
	"fmt"
	"strings"
)

// draw shows a share between 0 and 1, followed by text.
func (p *progressBar) draw(share float64, text string) {
	const width = 24
	if line := fmt.Sprintf("[%-*s] %5.1f%% %s", width, strings.Repeat("#", int(share*width)), 100*share, text); line != p.line {
		fmt.Fprintf(p.out, "\r%-*s", len(p.line), line)
		p.line = line
	}
}
