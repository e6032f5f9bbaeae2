package cli

import (
	"strings"
	"testing"
)

func TestProgressBarRedrawsOnlyChanges(t *testing.T) {
	var out strings.Builder
	bar := ProgressBar{Out: &out}
	bar.Update(1<<20, 4<<20)
	bar.Update(1<<20+1, 4<<20)
	bar.Erase()
	const line = "[##########                              ]  25.0% of 4 MiB"
	if want := "\r" + line + "\r" + strings.Repeat(" ", len(line)) + "\r"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}
