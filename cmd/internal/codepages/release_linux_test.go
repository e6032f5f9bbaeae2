package codepages

import (
	"slices"
	"testing"
)

const smaps = `1000-2000 r-xp 00000000 fe:00 7 /usr/bin/klamm
Anonymous: 0 kB
Swap: 0 kB
2000-3000 r--p 00001000 fe:00 7 /usr/bin/klamm
Anonymous: 4 kB
Swap: 0 kB
3000-4000 r--p 00002000 fe:00 7 /usr/bin/klamm
Anonymous: 0 kB
Swap: 4 kB
4000-5000 rw-p 00003000 fe:00 7 /usr/bin/klamm
Anonymous: 0 kB
Swap: 0 kB
5000-6000 r-xp 00000000 00:00 0 [vdso]
Anonymous: 0 kB
Swap: 0 kB
`

func TestOnlyUnmodifiedFilePagesAreReleased(t *testing.T) {
	Release() // the rest runs from pages that are mapped again
	if got, want := unmodified(smaps), []mapping{{0x1000, 0x2000}}; !slices.Equal(got, want) {
		t.Errorf("got %x, want %x", got, want)
	}
}

func FuzzUnmodified(f *testing.F) {
	f.Add(smaps)
	f.Fuzz(func(t *testing.T, text string) {
		for _, m := range unmodified(text) {
			if m.start >= m.end {
				t.Errorf("empty mapping %x", m)
			}
		}
	})
}
