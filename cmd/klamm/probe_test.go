package main

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
)

func TestProbe(t *testing.T) {
	var checks atomic.Int32
	mux := http.NewServeMux()
	mux.HandleFunc("/livez", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "live") })
	mux.HandleFunc("/readyz", func(w http.ResponseWriter, _ *http.Request) {
		if checks.Add(1) <= 3 {
			http.Error(w, "not ready: no quorum\x1b[2J", http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ready")
	})
	node, secured := httptest.NewServer(mux), httptest.NewUnstartedServer(mux)
	secured.Config.ErrorLog = log.New(io.Discard, "", 0)
	secured.StartTLS()
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>") }))
	defer node.Close()
	defer secured.Close()
	defer other.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secured.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("KAFKA_KLAMM_METRICS_LISTENER", strings.Replace(node.URL, "http://127.0.0.1", "0.0.0.0", 1))
	for _, test := range []struct {
		args []string
		code int
		want string
	}{
		{nil, 1, "not ready: no quorum"},
		{[]string{"--json"}, 1, `"ok": false`},
		{[]string{"--live", node.URL}, 0, "live"},
		{[]string{"--wait", "1m"}, 0, "ready"},
		{[]string{other.URL}, 1, "klamm.metrics.listener"},
		{[]string{secured.URL}, 1, "certificate"},
		{[]string{secured.Listener.Addr().String()}, 1, "check the scheme"},
		{[]string{secured.URL, "--ca-file", ca}, 0, "ready"},
		{[]string{secured.URL, "--insecure"}, 0, "ready"},
		{[]string{"--ca-file", os.DevNull}, 2, "no PEM certificate"},
		{[]string{"localhost"}, 2, "expected HOST:PORT"},
		{[]string{node.URL + "/metrics"}, 2, "expected HOST:PORT"},
		{[]string{node.URL, "more"}, 2, "unexpected argument"},
	} {
		var out bytes.Buffer
		code := run(t.Context(), append([]string{"probe", "--timeout", "1m"}, test.args...), &out, &out)
		if code != test.code || !strings.Contains(out.String(), test.want) || strings.Contains(out.String(), "\x1b") {
			t.Errorf("%q: exit code %d, output %q", test.args, code, out.String())
		}
	}
	t.Setenv("KAFKA_KLAMM_METRICS_LISTENER", secured.Listener.Addr().String())
	var out bytes.Buffer
	if code := run(t.Context(), []string{"probe", "--timeout", "1m"}, &out, &out); code != 0 {
		t.Errorf("the local node with HTTPS: exit code %d, output %q", code, out.String())
	}
}
