// Package ask sends an admin client's requests to particular brokers, so that a broker that is frozen or
// cut off cannot keep an operation from hearing the other brokers.
package ask

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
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

// Within returns a requestor that gives each request a timeout of its own. The error is then a Timeout.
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
		return resp, Timeout(t.timeout)
	}
	if err != nil {
		err = cmp.Or(clientErrors[err.Error()], err)
	}
	return resp, err
}

// clientErrors replaces errors that franz-go does not export, and whose texts would mislead an operator.
var clientErrors = map[string]error{
	"unknown broker": errors.New("the cluster no longer lists it as running"),
	"the broker connection has died and the request will be retried on a new connection":             errors.New("the connection was lost"),
	"broker is too old; the broker has already indicated it will not know how to handle the request": protocol.ErrUnsupportedVersion,
}

// Timeout is the error of a request that has used up its own timeout. It is not context.DeadlineExceeded,
// because the operation still has time for other requests.
type Timeout time.Duration

func (t Timeout) Error() string { return fmt.Sprintf("no response within %v", time.Duration(t)) }

// IsLoginRefused reports whether a broker has refused the login of franz-go or of klamm's own client.
// A retry would not help.
func IsLoginRefused(err error) bool {
	return client.IsAuthenticationFailure(err) || errors.Is(err, kerr.SaslAuthenticationFailed)
}
