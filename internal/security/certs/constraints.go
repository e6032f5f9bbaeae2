package certs

import (
	"crypto/x509"
	"encoding/asn1"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
)

// The types of a GeneralName (RFC 5280) that name constraints can be checked for.
const emailName, dnsName, directoryName, uriName, ipName = 1, 2, 4, 6, 7

// hostLike matches a common name that Java checks against the constraints for DNS names.
var hostLike = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9-]*(\.[A-Za-z0-9][A-Za-z0-9-]*)*$`)

// constraints are the name constraints of a CA that crypto/x509 leaves out.
type constraints struct {
	permitted, excluded []string // prefixes of canonical subjects
	// understood is set if all constraints are checked, here or by crypto/x509.
	understood bool
}

func parseConstraints(ca *x509.Certificate) (c constraints) {
	type subtree struct{ Base asn1.RawValue }
	var value struct {
		Permitted []subtree `asn1:"tag:0,optional"`
		Excluded  []subtree `asn1:"tag:1,optional"`
	}
	if _, err := asn1.Unmarshal(extension(ca, oidNameConstraints), &value); err != nil {
		return c
	}
	c.understood = true
	subjects := func(subtrees []subtree) (names []string) {
		for _, s := range subtrees {
			switch s.Base.Tag {
			case directoryName:
				names = append(names, canonicalName(s.Base.Bytes))
			case emailName, dnsName, uriName, ipName:
			default:
				c.understood = false
			}
		}
		return names
	}
	c.permitted, c.excluded = subjects(value.Permitted), subjects(value.Excluded)
	return c
}

// checkSubjectConstraints applies the name constraints of intermediate CAs to the subjects below
// them. crypto/x509 checks only alternative names, but the subject is a client's principal, and
// its common name can be a server's host name. chain does not include its trust anchor.
func checkSubjectConstraints(chain []*x509.Certificate) error {
	for i := 1; i < len(chain); i++ {
		if extension(chain[i], oidNameConstraints) == nil {
			continue
		}
		ca, c := chain[i], parseConstraints(chain[i])
		for j, cert := range chain[:i] {
			subject := canonicalName(cert.RawSubject)
			if (j > 0 && isSelfIssued(cert)) || subject == "" {
				continue
			}
			if !isPermitted(c.permitted, c.excluded, func(prefix string) bool { return strings.HasPrefix(subject, prefix) }) ||
				(j == 0 && !permitsCommonName(ca, cert)) {
				return fmt.Errorf("the name constraints of the CA %q do not permit the subject %q", Subject(ca), Subject(cert))
			}
		}
	}
	return nil
}

// checkConstraintTypes reports critical name constraints that klamm cannot apply.
func checkConstraintTypes(ca *x509.Certificate) error {
	if slices.ContainsFunc(ca.UnhandledCriticalExtensions, oidNameConstraints.Equal) && !parseConstraints(ca).understood {
		return fmt.Errorf("the CA %q has critical name constraints of a type that klamm cannot check; add that CA to the trust stores", Subject(ca))
	}
	return nil
}

func permitsCommonName(ca, cert *x509.Certificate) bool {
	host := strings.ToLower(cert.Subject.CommonName)
	if len(cert.DNSNames) > 0 || !hostLike.MatchString(host) || net.ParseIP(host) != nil {
		return true
	}
	return isPermitted(ca.PermittedDNSDomains, ca.ExcludedDNSDomains, func(domain string) bool {
		domain = strings.ToLower(domain)
		return domain == "" || host == domain || strings.HasSuffix(host, "."+strings.TrimPrefix(domain, "."))
	})
}

func isPermitted(permitted, excluded []string, matches func(string) bool) bool {
	return (len(permitted) == 0 || slices.ContainsFunc(permitted, matches)) && !slices.ContainsFunc(excluded, matches)
}
