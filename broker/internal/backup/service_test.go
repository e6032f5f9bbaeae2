package backup

import (
	"io"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/internal/tier"
)

func TestChangeOfTheCoordinatorAndStartOfTheBucketAreNoFailures(t *testing.T) {
	_, starting := tier.New(tier.Config{Node: 1}, zerolog.Nop()).Bucket()
	for err, isFailure := range map[error]bool{errNotCoordinator: false, starting: false, io.EOF: true} {
		var log strings.Builder
		var failure tier.Failure
		s := &Service{log: zerolog.New(&log)}
		s.noteResult(t.Context(), &failure, err, "cannot take a recovery point")
		if (failure.Err != nil) != isFailure || (log.Len() > 0) != isFailure {
			t.Errorf("%v: the status has %v, and the log %q", err, failure.Err, log.String())
		}
	}
}
