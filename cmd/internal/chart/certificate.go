package chart

import (
	"crypto/tls"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/security/certs"
)

// CheckCertificate refuses a TLS Secret, mounted at dir, with which the nodes would reject each other.
func (r Release) CheckCertificate(node *config.Config, dir string) error {
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key"))
	if err != nil {
		return fmt.Errorf("the Secret in tls.secretName: %w", err)
	}
	if algorithm, set := node.Static["ssl.endpoint.identification.algorithm"]; !set || algorithm != "" {
		for _, m := range members(r.Controllers, r.Brokers) {
			if !certs.MatchesHost(pair.Leaf, r.host(m)) {
				return fmt.Errorf("the certificate in tls.secretName is not valid for %s; add the DNS name *.%s to it", r.host(m), r.Domain)
			}
		}
	}
	subject := certs.Subject(pair.Leaf)
	_, mapped := node.Static["ssl.principal.mapping.rules"]
	if node.Authorization.Enabled && !mapped && !slices.Contains(node.Authorization.SuperUsers, "User:"+subject) {
		return fmt.Errorf("the subject of the certificate in tls.secretName is %q, which is not a super user, so the nodes would deny each other. "+
			"Give the certificate a common name, and set tls.subject to its subject", subject)
	}
	return nil
}
