package failure

import (
	"context"
	"strings"
	"testing"

	"github.com/rs/zerolog"
)

func TestOnlyCanceledWorkCausesNoWarning(t *testing.T) {
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	late, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	var log strings.Builder
	Warn(t.Context(), zerolog.New(&log)).Msg("running")
	Warn(canceled, zerolog.New(&log)).Msg("canceled")
	Warn(late, zerolog.New(&log)).Msg("late")
	if want := `{"level":"warn","message":"running"}` + "\n" + `{"level":"warn","message":"late"}` + "\n"; log.String() != want {
		t.Errorf("the log is %q, want %q", log.String(), want)
	}
}
