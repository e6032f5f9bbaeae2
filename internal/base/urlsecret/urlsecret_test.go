package urlsecret

import (
	"strings"
	"testing"
)

func TestHideInConfig(t *testing.T) {
	for _, c := range []struct{ key, value, want string }{
		{"any", "https://host/keys", "https://host/keys"},
		{"any", "https://u:pw@host/keys?token=t", "https://[hidden]@host/keys?[hidden]"},
		{"any", "https://u:a/b@c d@host/keys", "https://[hidden]@host/keys"},
		{"any", "https://u:a?b@host/keys", "https://[hidden]"},
		{"any", "https://host/keys?mail=a@b&token=t", "https://[hidden]"},
		{"any", "https://a:pw@one,https://b:pw@two", "https://[hidden]@two"},
		{"sasl.oauthbearer.jwks.endpoint.url", "u:pw@host/keys", "[hidden]@host/keys"},
		{"klamm.remote.s3.endpoint", "id:a/b@host", "[hidden]@host"},
		{"controller.quorum.voters", "1@a:1,2@b:1", "1@a:1,2@b:1"},
		{"listeners", "A://a:1,B://b:2", "A://a:1,B://b:2"},
	} {
		if got := HideInConfig(c.key, c.value); got != c.want {
			t.Errorf("%s=%s became %s, want %s", c.key, c.value, got, c.want)
		}
	}
}

func FuzzHide(f *testing.F) {
	f.Add("a/b", "?c@d")
	f.Fuzz(func(t *testing.T, before, after string) {
		const secret = "hunter2"
		if strings.Contains(before+after, secret) {
			return
		}
		for _, url := range []string{"https://u:" + before + secret + after + "@host/keys", "https://host/keys?" + before + secret + after} {
			if got := Hide(url); strings.Contains(got, secret) {
				t.Errorf("%q became %q", url, got)
			}
		}
	})
}
