package backup

import (
	"bytes"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/remote/point"
)

func TestPointsThatAreNotAtomicAreLoggedOnce(t *testing.T) {
	atomic, partial := &point.Point{ID: point.ID{Atomic: true}}, &point.Point{Flaws: []point.Flaw{{Reason: "late"}}}
	for name, tt := range map[string]struct {
		points   []*point.Point
		warnings int
	}{
		"only the first":   {[]*point.Point{partial, atomic}, 1},
		"from the start":   {[]*point.Point{partial, partial, partial}, 1},
		"two later series": {[]*point.Point{atomic, partial, partial, atomic, partial}, 2},
	} {
		var log bytes.Buffer
		s, previous := &Service{log: zerolog.New(&log)}, &point.Point{}
		for _, p := range tt.points {
			s.notePoint(point.Backup{}, previous, p)
			previous = p
		}
		if got := strings.Count(log.String(), "is not atomic"); got != tt.warnings {
			t.Errorf("%s: %d warnings, want %d", name, got, tt.warnings)
		}
	}
}
