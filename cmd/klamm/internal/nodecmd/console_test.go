package nodecmd

import (
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/security/certs/certstest"
)

func TestTheConsoleIsToldWhichPortsTheNodeUses(t *testing.T) {
	node := &config.Config{Listeners: config.Listeners{
		Broker:     []config.Listener{{Host: "0.0.0.0", Port: 9092}},
		Controller: []config.Listener{{Host: "localhost", Port: 9093}},
		Advertised: []config.Listener{{Host: "localhost", Port: 9092}},
	}}
	for address, want := range map[string]string{"localhost:9092": "serves clients", "127.0.0.1:9093": "own controller"} {
		_, _, err := startDevConsole(t.Context(), address, "", node)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", address, err, want)
		}
	}
	for _, address := range []string{"localhost:0", "localhost:9094", "127.0.0.2:9093"} {
		if err := checkConsolePort(address, node); err != nil {
			t.Errorf("%s: %v", address, err)
		}
	}
}

func TestConsoleRefusesWhatALoginCannotHonour(t *testing.T) {
	for args, want := range map[string]string{
		"--login --listen :0":                          "a login needs TLS",
		"--login --listen :0 --allow-remote":           "a login needs TLS",
		"--login --username admin":                     "remove --username",
		"--login --security-protocol SSL":              "a login needs SASL_SSL",
		"--login --sasl-mechanism GSSAPI":              "sasl.mechanism is GSSAPI",
		"--login --remote-dir .":                       "does not read the bucket",
		"--login --trusted-proxy nginx":                "neither an IP address",
		"--login --tls-ca absent.pem":                  "absent.pem",
		"--login --https-cert absent.crt":              "both --https-cert and --https-key",
		"--https-cert absent.crt --https-key none.key": "absent.crt",
		"--trusted-proxy 127.0.0.1":                    "needs --login",
	} {
		cmd := NewConsole()
		cmd.SilenceErrors, cmd.SilenceUsage = true, true
		cmd.SetArgs(strings.Fields("-b localhost:1 " + args))
		if err := cmd.ExecuteContext(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", args, err, want)
		}
	}
}

func TestConsoleFollowsARenewedCertificate(t *testing.T) {
	dir, ca := t.TempDir(), certstest.NewCA(t, "ca")
	old, renewed := ca.Issue(t, "old"), ca.Issue(t, "renewed")
	k := &renewedKeyPair{certFile: filepath.Join(dir, "tls.crt"), keyFile: filepath.Join(dir, "tls.key")}
	synctest.Test(t, func(t *testing.T) {
		for _, step := range []struct {
			cert, key *certstest.Identity
			want      string
		}{{old, old, "old"}, {renewed, old, "old"}, {renewed, renewed, "renewed"}} {
			certstest.WriteFile(t, k.certFile, step.cert.ChainPEM())
			certstest.WriteFile(t, k.keyFile, step.key.KeyPEM(t))
			time.Sleep(keyPairInterval)
			if pair, err := k.current(nil); err != nil || pair.Leaf.Subject.CommonName != step.want {
				t.Errorf("the certificate is not the %s one: %v", step.want, err)
			}
		}
	})
}

func TestAllowedHostMayBeCopiedFromABrowser(t *testing.T) {
	got := hostNames([]string{"a.example", "b.example:8443", "https://c.example/kafka"})
	if want := []string{"a.example", "b.example", "c.example"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// boundTo is a listener that only has an address.
type boundTo struct {
	net.Listener
	address net.TCPAddr
}

func (l boundTo) Addr() net.Addr { return &l.address }

func TestConsoleAnnouncesAnAddressThatItServes(t *testing.T) {
	listener := func(host string, ip net.IP) *consoleListener {
		return &consoleListener{Listener: boundTo{address: net.TCPAddr{IP: ip, Port: 8443}}, host: host, loopback: ip.IsLoopback()}
	}
	local, everywhere := listener("localhost", net.IPv4(127, 0, 0, 1)), listener("localhost", net.IPv6unspecified)
	proxied, secured := sharingFlags{login: true, proxies: []string{"127.0.0.1"}}, sharingFlags{login: true, certFile: "tls.crt"}
	for _, test := range []struct {
		sharing     sharingFlags
		ln          *consoleListener
		hosts, want string
	}{
		{sharingFlags{}, local, "tools.example", "http://localhost:8443"},
		{sharingFlags{login: true}, listener("laptop", net.IPv4(127, 0, 1, 1)), "", "http://127.0.1.1:8443"},
		{secured, local, "console.example", "https://localhost:8443"},
		{secured, everywhere, "console.example", "https://console.example:8443"},
		{secured, everywhere, "", "https://localhost:8443"},
		{proxied, local, "klamm-console tools.example", "https://tools.example"},
		{proxied, local, "https://tools.example:444/kafka", "https://tools.example:444"},
		{proxied, local, "", ""},
	} {
		f := consoleFlags{sharing: test.sharing, hosts: strings.Fields(test.hosts)}
		if got := f.site(test.ln); got != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}
