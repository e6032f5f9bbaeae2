//go:build integration

package promtest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

const (
	// rulesFile is relative to a package of tests.
	rulesFile = "../../deploy/monitoring/alerts.yaml"

	installPrometheus = "apt-get install --no-install-recommends prometheus"
)

// Promtool returns the path of promtool.
func Promtool(t *testing.T) string {
	t.Helper()
	return harness.Need(t, "promtool", installPrometheus)
}

// Server is a Prometheus that scrapes a world and evaluates the alert rules.
type Server struct {
	// Unfired holds the alerts that the test has not awaited.
	Unfired map[string]bool

	w       *harness.World
	address string
}

// StartWithAlerts scrapes metrics listeners and evaluates the shipped alerts. It loads them without
// their "for" clauses, so that they fire at once.
func StartWithAlerts(w *harness.World, listeners ...string) *Server {
	w.T.Helper()
	if out, err := check.Command(w.T, Promtool(w.T), "check", "rules", rulesFile).CombinedOutput(); err != nil {
		w.T.Fatalf("promtool: %v\n%s", err, out)
	}
	rules := check.ReadFile(w.T, rulesFile)
	dir := w.T.TempDir()
	check.WriteFile(w.T, filepath.Join(dir, "alerts.yaml"), regexp.MustCompile(`(?m)^ +for: .*\n`).ReplaceAll(rules, nil))
	p := Start(w, dir, fmt.Sprintf(`
rule_files: [alerts.yaml]
scrape_configs: [{job_name: klamm, static_configs: [{targets: ["%s"]}]}]
`, strings.Join(listeners, `", "`)))
	for _, match := range regexp.MustCompile(`alert: (\w+)`).FindAllSubmatch(rules, -1) {
		p.Unfired[string(match[1])] = true
	}
	return p
}

// Start starts a server with short intervals, and waits until it is ready.
func Start(w *harness.World, dir, config string) *Server {
	w.T.Helper()
	p := &Server{w: w, address: "localhost:" + harness.FreePort(w.T), Unfired: make(map[string]bool)}
	check.WriteFile(w.T, filepath.Join(dir, "prometheus.yaml"), "global: {scrape_interval: 250ms, evaluation_interval: 250ms}\n"+config)
	harness.StartProcess(w.T, "Prometheus", []string{
		harness.Need(w.T, "prometheus", installPrometheus), "--config.file", filepath.Join(dir, "prometheus.yaml"), "--storage.tsdb.path", filepath.Join(dir, "data"),
		"--web.listen-address", p.address, "--scrape.discovery-reload-interval", "100ms",
	}, func(string) {})
	w.Await("Prometheus", func() bool {
		status, _ := clustertest.Get("http://" + p.address + "/-/ready")
		return status == http.StatusOK
	})
	return p
}

// call decodes the data of an API response.
func (p *Server) call(path string, data any) {
	p.w.T.Helper()
	status, body := clustertest.Get("http://" + p.address + "/api/v1/" + path)
	if status != http.StatusOK {
		p.w.T.Fatalf("%s: %d %s", path, status, body)
	}
	check.NoError(p.w.T, json.Unmarshal([]byte(body), &struct{ Data any }{data}))
}

// HasData reports whether a query returns a number.
func (p *Server) HasData(query string) bool {
	p.w.T.Helper()
	var data struct{ Result []struct{ Value [2]any } }
	p.call("query?query="+url.QueryEscape(query), &data)
	return len(data.Result) > 0 && data.Result[0].Value[1] != "NaN"
}

// Firing returns the texts of the firing alerts by name.
func (p *Server) Firing() map[string]string {
	p.w.T.Helper()
	var data struct {
		Alerts []struct{ Labels, Annotations map[string]string }
	}
	p.call("alerts", &data)
	alerts := make(map[string]string)
	for _, a := range data.Alerts {
		alerts[a.Labels["alertname"]] += a.Annotations["summary"] + " " + a.Annotations["description"] + "\n"
	}
	return alerts
}

// AwaitAlert waits until an alert fires with a text that contains want.
func (p *Server) AwaitAlert(name, want string) {
	p.w.T.Helper()
	p.w.Await(fmt.Sprintf("alert %s with %q", name, want), func() bool { return strings.Contains(p.Firing()[name], want) })
	delete(p.Unfired, name)
}
