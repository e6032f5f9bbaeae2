package decode

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"
)

// The console shows these errors beside the records.
func TestErrorsHideTheSecretsOfTheRegistrysURL(t *testing.T) {
	const address = "https://u:HUSH@registry/schemas/ids/1"
	timeout := classify(fmt.Errorf("unable to GET %q: %w", address, &url.Error{Op: "Get", URL: address, Err: context.DeadlineExceeded}))
	if !errors.Is(timeout, context.DeadlineExceeded) {
		t.Errorf("%v has lost its cause", timeout)
	}
	for _, err := range []error{
		timeout,
		classify(&sr.ResponseError{URL: address, StatusCode: http.StatusUnauthorized}),
		classify(&sr.ResponseError{URL: address, StatusCode: http.StatusBadGateway}),
	} {
		if text := err.Error(); strings.Contains(text, "HUSH") || !strings.Contains(text, "@registry/") {
			t.Errorf("the error is %q", text)
		}
	}
}
