package nodecmd

import (
	"context"
	"slices"
	"strings"

	"github.com/klamm/klamm/admin/migrate"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/finding"
	"github.com/klamm/klamm/metadata"
)

// checkCredentials adds what klamm would refuse or skip in a node's stores, keytabs and key sets.
func checkCredentials(ctx context.Context, cfg *config.Config, report *migrate.Report) {
	loaded, err := loadSecurity(cfg, metadata.Empty())
	if err != nil {
		report.Blockers = append(report.Blockers, strings.Split(err.Error(), "\n")...)
		return
	}
	for _, f := range loaded.Findings(ctx) {
		if f.Level == finding.Blocker {
			report.Blockers = append(report.Blockers, f.Text)
		} else {
			report.Warnings = append(report.Warnings, f.Text)
		}
	}
	if slices.ContainsFunc(slices.Concat(cfg.Listeners.Broker, cfg.Listeners.Controller), config.Listener.UsesTLS) {
		report.Unchecked = append(report.Unchecked, "the certificates of clients: klamm refuses SHA-1 signatures, DSA, Ed448 and RSASSA-PSS keys, "+
			"and some violations of RFC 5280 (docs/reference/compatibility.md#tls)")
	}
}
