package security

import (
	"context"
	"slices"

	"github.com/klamm/klamm/internal/base/finding"
)

// Findings reports what the node would skip or refuse in its credentials. It fetches the key
// sets of OAuth providers, so it must not be called together with Run.
func (s *Security) Findings(ctx context.Context) []finding.Finding {
	all := slices.Clone(s.unread)
	for _, e := range s.all() {
		if t := e.tls.Load(); t != nil {
			all = append(all, t.findings()...)
		}
		if a := e.sasl.Load(); a != nil && a.server != nil {
			all = append(all, a.server.Findings(ctx)...)
		}
	}
	// Listeners usually share their files.
	var distinct []finding.Finding
	for _, f := range all {
		if !slices.Contains(distinct, f) {
			distinct = append(distinct, f)
		}
	}
	return distinct
}

func (t *tlsSide) findings() (all []finding.Finding) {
	if t.server != nil {
		all = t.server.Findings()
	}
	if t.client != nil {
		all = append(all, t.client.Findings()...)
	}
	return all
}

// logFindingsLocked logs what is new about the TLS stores. The SASL mechanisms log for
// themselves. The caller holds applying.
func (s *Security) logFindingsLocked() {
	var current []finding.Finding
	for _, e := range s.all() {
		t := e.tls.Load()
		if t == nil {
			continue
		}
		for _, f := range t.findings() {
			if !slices.Contains(s.logged, f) && !slices.Contains(current, f) {
				event := s.cfg.Log.Warn
				if f.Level == finding.Note {
					event = s.cfg.Log.Info
				}
				event().Str("listener", e.listener.Name).Str("detail", f.Text).Msg("check the TLS stores")
			}
			current = append(current, f)
		}
	}
	s.logged = current
}
