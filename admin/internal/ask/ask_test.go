package ask

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// slowBroker responds after a delay.
type slowBroker time.Duration

func (b slowBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	select {
	case <-time.After(time.Duration(b)):
		return req.ResponseKind(), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func TestFrozenBrokersCostOneTimeoutTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		responded, errs := Each([]time.Duration{time.Hour, time.Second, time.Hour}, func(delay time.Duration) (bool, error) {
			resp, err := Within(5*time.Second, slowBroker(delay)).Request(t.Context(), kmsg.NewPtrMetadataRequest())
			return resp != nil, err
		})
		const want = "[false true false] [no response within 5s <nil> no response within 5s] 5s"
		if got := fmt.Sprint(responded, errs, time.Since(began)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestOnlyTheOperationsOwnTimeoutIsAnExceededDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for operation, want := range map[time.Duration]bool{time.Second: true, time.Minute: false} {
			ctx, cancel := context.WithTimeout(t.Context(), operation)
			_, err := Within(5*time.Second, slowBroker(time.Hour)).Request(ctx, kmsg.NewPtrMetadataRequest())
			if errors.Is(err, context.DeadlineExceeded) != want {
				t.Errorf("an operation with a timeout of %v has the error %v", operation, err)
			}
			cancel()
		}
	})
}
