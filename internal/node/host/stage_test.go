package host

import (
	"context"
	"errors"
	"testing"
)

func TestStageReportsAnErrorDuringItsStop(t *testing.T) {
	failure := errors.New("sync failed")
	for name, c := range map[string]struct {
		result func(context.Context) error
		want   error
	}{
		"failure":      {func(context.Context) error { return failure }, failure},
		"nil":          {func(context.Context) error { return nil }, nil},
		"cancellation": {context.Context.Err, nil},
		"cause":        {context.Cause, nil},
	} {
		s := NewStage(t.Context())
		s.Run(name, func(ctx context.Context) error {
			<-ctx.Done()
			return c.result(ctx)
		})
		if err := s.Stop(); !errors.Is(err, c.want) {
			t.Errorf("%s: stop returned %v, want %v", name, err, c.want)
		}
	}
}
