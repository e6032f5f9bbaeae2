package mirror

import (
	"io"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/base/failure"
)

func TestOnlyTheSecondFailedPassInARowIsAWarning(t *testing.T) {
	var log strings.Builder
	s := &syncer{mirror: &mirror{log: zerolog.New(&log)}}
	var streak failure.Streak
	for i, pass := range []struct {
		err      error
		warnings int
	}{{io.EOF, 0}, {nil, 0}, {io.EOF, 0}, {io.EOF, 1}, {io.EOF, 1}} {
		s.note(t.Context(), &streak, pass.err)
		if got := strings.Count(log.String(), `"level":"warn"`); got != pass.warnings {
			t.Errorf("after pass %d, the log has %d warnings, want %d", i, got, pass.warnings)
		}
	}
}
