package oauth

import (
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"
)

func TestRenewalSchedule(t *testing.T) {
	s, now := schedule{factor: 0.5, jitter: 0.25, minPeriod: time.Minute, buffer: 5 * time.Minute}, time.Now()
	for life, want := range map[time.Duration]time.Duration{
		time.Hour:        45 * time.Minute,
		10 * time.Minute: 5 * time.Minute,  // keeps the buffer
		time.Minute:      45 * time.Second, // too short for the period and the buffer
	} {
		if got := s.renewAt(now, now.Add(life), 1).Sub(now); got != want {
			t.Errorf("a life of %s is renewed after %s, want %s", life, got, want)
		}
	}
}

// FuzzUnsecuredToken covers the claims, which a forged signed token never reaches.
func FuzzUnsecuredToken(f *testing.F) {
	f.Add("eyJhbGciOiJub25lIn0.eyJzdWIiOiJhIiwiZXhwIjo5ZTksInNjb3BlIjpbImEiLDFdfQ.")
	v := unsecuredValidator{subjectClaim: "sub", scopeClaim: "scope", requiredScope: []string{"a"}}
	f.Fuzz(func(t *testing.T, token string) {
		start := time.Now()
		if user, expires, err := v.validate(t.Context(), token); err == nil && (user == "" || !expires.After(start)) {
			t.Errorf("accepted the user %q until %s", user, expires)
		}
	})
}

const mixedKeys = `{"keys":[{"kid":"small","kty":"RSA","n":"AQAB","e":"AQAB"},7,{"kid":"wrap","use":"enc"},
	{"kid":"good","kty":"OKP","crv":"Ed25519","x":"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="}]}`

func TestSkippedKeysAreLoggedOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keys")
	if err := os.WriteFile(path, []byte(mixedKeys), 0o600); err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	s := &keySet{source: &endpoint{url: &url.URL{Path: path}, path: path}, log: zerolog.New(&log)}
	s.state.Store(&keyState{replaced: make(chan struct{})})
	for range 2 {
		if findings := s.findings(t.Context()); len(findings) != 2 {
			t.Errorf("got the findings %v, want two", findings)
		}
	}
	for _, want := range []string{`"warn","key_id":"small","error":"it is an RSA key of 17 bits`, `"info","key_id":"wrap"`, `"key_ids":["good"]`} {
		if strings.Count(log.String(), want) != 1 {
			t.Errorf("want %s once in:\n%s", want, &log)
		}
	}
}

func FuzzKeySet(f *testing.F) {
	f.Add([]byte(mixedKeys))
	f.Add([]byte(`{"keys":[{"kty":"EC","crv":"P-256","x":"AA","y":"AQ","key_ops":["verify"]}]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		keys, _ := parseKeys(data)
		for _, key := range keys {
			if (key.public == nil) == (key.skipped == nil) {
				t.Errorf("got %+v", key)
			}
		}
	})
}
