package oauth

import (
	"testing"
	"time"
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
