package admin

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestFetchErrorNamesDeniedResource(t *testing.T) {
	for want, cause := range map[string]error{
		`group "billing"`: &kgo.ErrGroupSession{Err: kerr.GroupAuthorizationFailed},
		`topic "orders"`:  kerr.TopicAuthorizationFailed,
	} {
		if err := (Selection{Topic: "orders"}).fetchError("billing", kgo.FetchError{Err: cause}); !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v; want an error about %s", err, want)
		}
	}
}
