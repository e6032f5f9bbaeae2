package console

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

const contentSecurityPolicy = "default-src 'none'; style-src 'self'; img-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// guard sets the security headers, and refuses all but the reads and forms that are addressed to the console.
func (c *Console) guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", contentSecurityPolicy)
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("X-Frame-Options", "DENY")
		h.Set("Referrer-Policy", "same-origin") // with no-referrer, the console's own forms would have the origin null
		h.Set("Cache-Control", "no-store")
		if c.ownsHTTPS(r) {
			h.Set("Strict-Transport-Security", "max-age=31536000") // a year
		}
		switch host := hostOf(r.Host); {
		case !c.knowsHost(host):
			http.Error(w, fmt.Sprintf("The console does not serve the host name %q. Use its IP address, or start it with --allow-host.", host), http.StatusMisdirectedRequest)
		case r.Method == http.MethodPost && c.takesForm(r.URL.Path):
			next.ServeHTTP(w, r)
		case r.Method != http.MethodGet && r.Method != http.MethodHead:
			h.Set("Allow", "GET, HEAD")
			http.Error(w, choose(c.cfg.AllowChanges, "This page is read-only.", "The console is read-only."), http.StatusMethodNotAllowed)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// ownsHTTPS reports whether the console is the HTTPS site of the requested host name. Browsers apply
// Strict-Transport-Security to every port of a host (RFC 6797, section 8.3). A console on localhost or on a port other
// than 443 would thus make the host's other services unreachable over HTTP. Behind a proxy, the proxy decides.
func (c *Console) ownsHTTPS(r *http.Request) bool {
	name := strings.ToLower(strings.TrimSuffix(r.Host, ":443"))
	isShared := strings.Contains(name, ":") || addressOf(name).IsValid() || strings.HasSuffix("."+name, ".localhost")
	return r.TLS != nil && !isForwarded(r) && !isShared && c.knowsHost(name)
}

func hostOf(hostPort string) string {
	if host, _, err := net.SplitHostPort(hostPort); err == nil {
		return host
	}
	return strings.Trim(hostPort, "[]")
}

// knowsHost accepts every IP address, because only a name can be rebound.
func (c *Console) knowsHost(host string) bool {
	is := func(name string) bool { return strings.EqualFold(name, host) }
	_, err := netip.ParseAddr(host)
	return err == nil || is("localhost") || (host != "" && slices.ContainsFunc(c.cfg.Hosts, is))
}
