//go:build integration

package security

import (
	"testing"

	"github.com/jcmturner/gokrb5/v8/keytab"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/internal/security/certs/certstest"
)

// ktutil addent -password -k 1 writes such keytabs. Java logs in with them, and accepts tickets.
func TestKeytabsWithAnotherKeyVersion(t *testing.T) {
	t.Parallel()
	s := startSite(t, siteOptions{})
	s.CreateOn("ready", []int32{1})
	for _, principal := range []string{servicePrincipal, "alice"} {
		path := s.kdc.keytab(principal)
		data := check.ReadFile(t, path)
		keys := keytab.New()
		check.NoError(t, keys.Unmarshal(data))
		for i := range keys.Entries {
			keys.Entries[i].KVNO, keys.Entries[i].KVNO8 = 1, 1 // the KDC has version 2
		}
		data, err := keys.Marshal()
		check.NoError(t, err)
		certstest.WriteFile(t, path, data)
		if _, err := check.TryOutput(t, "", append(s.env(), harness.Binary(t), "quorum", "status",
			"--bootstrap-server", s.addresses[saslSSL], "--command-config", s.propertiesFile(attempt{saslSSL, gssapi}))...); err != nil {
			t.Errorf("the keytab of %s: %v", principal, err)
		}
	}
}
