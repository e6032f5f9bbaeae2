package wire

import (
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestOnlyKnownTransientErrorsAreRetriable(t *testing.T) {
	for code, want := range map[int16]bool{
		kerr.NotCoordinator.Code:           true,
		kerr.TopicAuthorizationFailed.Code: false,
		kerr.UnknownServerError.Code:       false,
		0:                                  false,
		math.MaxInt16:                      false,
	} {
		if got := IsRetriable(code); got != want {
			t.Errorf("IsRetriable(%d) is %t, want %t", code, got, want)
		}
	}
}
