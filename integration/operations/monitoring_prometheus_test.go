//go:build integration

package operations

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

const (
	rulesFile     = "../../deploy/monitoring/alerts.yaml"
	dashboardFile = "../../deploy/monitoring/dashboard.json"

	installPrometheus = "apt-get install --no-install-recommends prometheus"
)

// prometheus is a server that scrapes a world and evaluates the alert rules.
type prometheus struct {
	w       *monitored
	address string
	unfired map[string]bool // alerts that the test has not seen
}

// startPrometheus loads the rules without their "for" clauses, so that they fire at once.
func (w *monitored) startPrometheus() *prometheus {
	w.T.Helper()
	if out, err := check.Command(w.T, harness.Need(w.T, "promtool", installPrometheus), "check", "rules", rulesFile).CombinedOutput(); err != nil {
		w.T.Fatalf("promtool: %v\n%s", err, out)
	}
	rules := check.ReadFile(w.T, rulesFile)
	dir := w.T.TempDir()
	check.WriteFile(w.T, filepath.Join(dir, "alerts.yaml"), regexp.MustCompile(`(?m)^ +for: .*\n`).ReplaceAll(rules, nil))
	p := w.runPrometheus(dir, fmt.Sprintf(`
rule_files: [alerts.yaml]
scrape_configs: [{job_name: klamm, static_configs: [{targets: ["%s"]}]}]
`, strings.Join(slices.Collect(maps.Values(w.listeners)), `", "`)))
	for _, match := range regexp.MustCompile(`alert: (\w+)`).FindAllSubmatch(rules, -1) {
		p.unfired[string(match[1])] = true
	}
	return p
}

// runPrometheus starts a server with short intervals, and waits until it is ready.
func (w *monitored) runPrometheus(dir, config string) *prometheus {
	w.T.Helper()
	p := &prometheus{w: w, address: "localhost:" + harness.FreePort(w.T), unfired: make(map[string]bool)}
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
func (p *prometheus) call(path string, data any) {
	p.w.T.Helper()
	status, body := clustertest.Get("http://" + p.address + "/api/v1/" + path)
	if status != http.StatusOK {
		p.w.T.Fatalf("%s: %d %s", path, status, body)
	}
	check.NoError(p.w.T, json.Unmarshal([]byte(body), &struct{ Data any }{data}))
}

// hasData reports whether a query returns a number.
func (p *prometheus) hasData(query string) bool {
	p.w.T.Helper()
	var data struct{ Result []struct{ Value [2]any } }
	p.call("query?query="+url.QueryEscape(query), &data)
	return len(data.Result) > 0 && data.Result[0].Value[1] != "NaN"
}

// firing returns the texts of the firing alerts by name.
func (p *prometheus) firing() map[string]string {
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

// awaitAlert waits until an alert fires with a text that contains want.
func (p *prometheus) awaitAlert(name, want string) {
	p.w.T.Helper()
	p.w.Await(fmt.Sprintf("alert %s with %q", name, want), func() bool { return strings.Contains(p.firing()[name], want) })
	delete(p.unfired, name)
}

// dashboardQueries returns the queries of all panels and variables, as Grafana would send them.
func (w *monitored) dashboardQueries() (queries []string) {
	w.T.Helper()
	text := check.ReadFile(w.T, dashboardFile)
	var dashboard struct {
		Templating struct {
			List []struct{ Type, Query string }
		}
		Panels []struct{ Targets []struct{ Expr string } }
	}
	check.NoError(w.T, json.Unmarshal(text, &dashboard))
	variables := strings.NewReplacer("$job", "klamm", "$instance", ".+", "$topic", ".+", "$__rate_interval", "1m")
	labelValues := regexp.MustCompile(`^label_values\((.*), (\w+)\)$`)
	for _, v := range dashboard.Templating.List {
		if v.Type == "query" {
			queries = append(queries, variables.Replace(labelValues.ReplaceAllString(v.Query, `label_replace($1, "found", "yes", "$2", ".+")`))+` and on (found) label_replace(vector(1), "found", "yes", "", "")`)
		}
	}
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			queries = append(queries, variables.Replace(target.Expr))
		}
	}
	if len(queries) != strings.Count(string(text), `"expr"`)+strings.Count(string(text), "label_values") {
		w.T.Fatalf("found only %d queries in %s", len(queries), dashboardFile)
	}
	return queries
}
