package telemetry

import (
	"context"
	"io"
	"net/http/httptest"
	"runtime/pprof"
	"strings"
	"testing"
)

func TestProfiles(t *testing.T) {
	const gzipMagic = "\x1f\x8b"
	m, auth := New("test"), &clientAuth{}
	ctx, cancel := context.WithCancel(context.WithValue(t.Context(), clientAuthKey{}, auth))
	cancel() // a CPU profile ends with its request
	expect := func(path string, code int, text string) {
		t.Helper()
		resp := httptest.NewRecorder()
		m.routes().ServeHTTP(resp, httptest.NewRequestWithContext(ctx, "GET", "https://localhost"+ProfilesPath+path, nil))
		if resp.Code != code || !strings.Contains(resp.Body.String(), text) {
			t.Errorf("%s: %d %.200q, want %d %q", path, resp.Code, resp.Body, code, text)
		}
	}
	expect("heap", 404, "klamm.metrics.pprof.enable")
	m.EnableProfiles()
	for _, name := range profileNames {
		expect(name, 200, gzipMagic)
	}
	expect("goroutine?debug=1", 200, "TestProfiles")
	expect("goroutine?debug=2", 400, "debug=1")
	expect("heap?seconds=5", 400, "no seconds")
	expect("cmdline", 404, "the profiles are")
	for _, seconds := range []string{"0", "-1", "121", "x", "99999999999"} {
		expect("profile?seconds="+seconds, 400, "from 1 to 120")
	}
	if err := pprof.StartCPUProfile(io.Discard); err != nil {
		t.Fatal(err)
	}
	expect("profile", 503, "a CPU profile is already running")
	pprof.StopCPUProfile()
	for range maxProfiles {
		m.profiles <- struct{}{}
	}
	expect("heap", 503, "4 profiles")
	auth.required = true
	expect("heap", 403, "client certificate")
}
