//go:build integration

package operations

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/promtest"
)

const dashboardFile = "../../deploy/monitoring/dashboard.json"

// startPrometheus evaluates the shipped alerts on all nodes.
func (w *monitored) startPrometheus() *promtest.Server {
	w.T.Helper()
	return promtest.StartWithAlerts(w.World, slices.Collect(maps.Values(w.listeners))...)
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
