// Package imagetest builds metadata images from records, for tests.
package imagetest

import (
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
)

// T is a test, a benchmark or a case of a property test.
type T interface {
	Helper()
	Errorf(format string, args ...any)
}

// Delta replays records on an image. An invalid record fails the test without stopping it, so any goroutine may call Delta.
func Delta(t T, base *metadata.Image, records ...record.Record) *metadata.Delta {
	t.Helper()
	delta := metadata.NewDelta(base)
	for _, r := range records {
		if err := delta.Replay(r); err != nil {
			t.Errorf("replay %s %+v: %v", record.Name(r), r, err)
		}
	}
	return delta
}

// After returns the image that follows records. Each record has an offset of its own, in controller epoch 1.
func After(t T, base *metadata.Image, records ...record.Record) *metadata.Image {
	t.Helper()
	return Delta(t, base, records...).Apply(base.Offset()+int64(len(records)), 1, 0)
}
