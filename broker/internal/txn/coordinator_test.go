package txn

import (
	"context"
	"fmt"
	"testing"

	"github.com/klamm/klamm/protocol"
)

// An idempotent Java producer fails on COORDINATOR_NOT_AVAILABLE, because it has no coordinator to look for.
func TestTimeoutKeepsTheCodeThatWrapsIt(t *testing.T) {
	for err, want := range map[error]protocol.Error{
		context.DeadlineExceeded: protocol.ErrCoordinatorNotAvailable,
		fmt.Errorf("%w: %w", protocol.ErrCoordinatorLoadInProgress, context.DeadlineExceeded): protocol.ErrCoordinatorLoadInProgress,
	} {
		if got := CodeOf(err); got != want {
			t.Errorf("%v has the code %v, want %v", err, got, want)
		}
	}
}
