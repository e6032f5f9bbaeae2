package console

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// browser is what the console knows about the sender of a request.
type browser struct {
	address netip.Addr
	usesTLS bool
}

// isLocal reports whether a request is from a browser on this machine or at the end of a tunnel, without a proxy.
func isLocal(r *http.Request) bool {
	host := hostOf(r.Host)
	return !isForwarded(r) && addressOf(r.RemoteAddr).IsLoopback() && (addressOf(host).IsLoopback() || strings.EqualFold(host, "localhost"))
}

func isForwarded(r *http.Request) bool {
	return slices.ContainsFunc([]string{"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Real-Ip"}, func(name string) bool {
		return r.Header.Get(name) != ""
	})
}

// addressOf takes an address with or without a port, and returns the zero value for anything else.
func addressOf(text string) netip.Addr {
	address, _ := netip.ParseAddr(hostOf(text))
	return address.Unmap().WithZone("")
}

func (l *Login) trusts(proxy netip.Addr) bool {
	return slices.ContainsFunc(l.TrustedProxies, func(network netip.Prefix) bool { return network.Contains(proxy) })
}

// browserOf refuses a request on whose way a password or a session could be read.
func (l *Login) browserOf(r *http.Request) (browser, error) {
	b := browser{address: addressOf(r.RemoteAddr), usesTLS: r.TLS != nil}
	schemes, hops := headerList(r, "X-Forwarded-Proto"), headerList(r, "X-Forwarded-For")
	if !l.trusts(b.address) {
		if b.usesTLS || (len(schemes) == 0 && isLocal(r)) {
			return b, nil
		}
		return b, needsHTTPS("Start the console with --https-cert and --https-key. If " + b.address.String() +
			" is a proxy that serves HTTPS, name it with --trusted-proxy.")
	}
	// Without the browsers' addresses, the failed logins of one would block all.
	if len(schemes) == 0 || !strings.EqualFold(schemes[0], "https") || len(hops) == 0 {
		return b, needsHTTPS("Open the console with https:// through its proxy, which must send X-Forwarded-Proto and X-Forwarded-For.")
	}
	b.usesTLS = true
	// Each proxy appends the address of its peer. What stands before that of the first untrusted peer may be forged.
	for _, hop := range slices.Backward(hops) {
		if !l.trusts(b.address) || !addressOf(hop).IsValid() {
			break
		}
		b.address = addressOf(hop)
	}
	return b, nil
}

func needsHTTPS(advice string) error {
	return failure{http.StatusForbidden, "A login needs HTTPS", advice + " See klamm manual docs/operate/console.md."}
}

func headerList(r *http.Request, name string) []string {
	return strings.Fields(strings.ReplaceAll(strings.Join(r.Header.Values(name), ","), ",", " "))
}
