// Package ask sends an admin client's requests to particular brokers, so that a broker that is frozen or
// cut off cannot keep an operation from hearing the other brokers.
package ask

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
)

// maxConcurrent limits how many brokers Each asks at a time.
const maxConcurrent = 64

// Each calls a function for all brokers concurrently. It returns the results and the errors in the order of
// the brokers.
func Each[B, T any](brokers []B, ask func(B) (T, error)) (results []T, errs []error) {
	results, errs = make([]T, len(brokers)), make([]error, len(brokers))
	var asking errgroup.Group
	asking.SetLimit(maxConcurrent)
	for i, b := range brokers {
		asking.Go(func() error {
			results[i], errs[i] = ask(b)
			return nil
		})
	}
	_ = asking.Wait() // No goroutine returns an error.
	return results, errs
}

// Within returns a requestor that gives each request a timeout of its own. The error of that timeout is not
// context.DeadlineExceeded, because the operation still has time for other requests.
func Within(timeout time.Duration, node kmsg.Requestor) kmsg.Requestor { return timed{timeout, node} }

type timed struct {
	timeout time.Duration
	node    kmsg.Requestor
}

func (t timed) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	limited, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	resp, err := t.node.Request(limited, req)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		err = fmt.Errorf("no response within %v", t.timeout)
	}
	return resp, err
}
