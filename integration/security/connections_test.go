//go:build integration

package security

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/internal/security/certs/certstest"
	"github.com/klamm/klamm/protocol/client"
)

func TestBadClientsCostOnlyTheirConnection(t *testing.T) {
	t.Parallel()
	s := harness.NewSecurity(t, "SASL_SSL", "SCRAM-SHA-256")
	n := s.Start(harness.WithMetrics, "listener.name.plaintext.ssl.client.auth=requested")
	w := n.World(s.Options("admin")...)
	bystander, err := client.Dial(w.Within(), n.Address, as(s, "bob"))
	check.NoError(t, err)
	defer bystander.Close()

	// These connections stall in their handshake until the test ends.
	for range 50 {
		conn, err := net.Dial("tcp", n.Address)
		check.NoError(t, err)
		defer conn.Close()
		if _, err := conn.Write([]byte{0x16, 0x03, 0x01}); err != nil {
			t.Fatal(err)
		}
	}

	presenting := func(id *certstest.Identity) *tls.Config {
		config, cert := s.TLS("alice"), id.TLS()
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &cert, nil }
		return config
	}
	alice := s.Login("alice", harness.Password("alice"))
	cases := []struct {
		name   string
		cfg    client.Config
		logged string
	}{
		{"wrong password", clientConfig(s.TLS("alice"), s.Login("alice", "wrong-S3cret")), `"user":"alice"`},
		{"no login", clientConfig(s.TLS("alice"), nil), "unexpected Metadata request before the login"},
		{"expired certificate", clientConfig(presenting(s.CA.Issue(t, "alice", certstest.Expired())), alice), "certificate has expired"},
		{"untrusted certificate", clientConfig(presenting(certstest.NewCA(t, "other").Issue(t, "alice")), alice), "unknown authority"},
		{"plain text", clientConfig(nil, alice), "the client does not use TLS"},
	}
	for _, test := range cases {
		if _, err := ask[*kmsg.MetadataResponse](w, n.Address, test.cfg, kmsg.NewPtrMetadataRequest()); err == nil {
			t.Errorf("%s: the client was served", test.name)
		}
		w.Logged(n, test.logged)
		if _, err := bystander.Request(w.Within(), kmsg.NewPtrMetadataRequest()); err != nil {
			t.Fatalf("%s: an open connection failed: %v", test.name, err)
		}
		if _, err := ask[*kmsg.MetadataResponse](w, n.Address, as(s, "alice"), kmsg.NewPtrMetadataRequest()); err != nil {
			t.Fatalf("%s: a new connection failed: %v", test.name, err)
		}
	}
	// The harness has also probed the port, which must not count.
	metrics, _ := n.Metrics()
	if failed := metrics[`kafka_server_socket_server_metrics_failed_authentication_total{listener="PLAINTEXT"}`]; int(failed) != len(cases) {
		t.Errorf("%v failed authentications, want %d", failed, len(cases))
	}
	if log := n.Log(); strings.Count(log, "TLS handshake failed")+strings.Count(log, "SASL authentication failed") != len(cases) || strings.Contains(log, "S3cret") {
		t.Errorf("want one line per failure and no secret:\n%s", log)
	}
	n.Stop()
}

func TestCommandsUseCommandConfig(t *testing.T) {
	t.Parallel()
	s := harness.NewSecurity(t, "SASL_SSL", "SCRAM-SHA-512")
	n := s.Start()
	w := n.World(s.Options("admin")...)
	w.CreateOn("t", []int32{1})
	good := s.CommandConfig("admin", harness.Password("admin"))
	for _, args := range [][]string{
		{"quorum", "status", "--bootstrap-server", n.Address},
		{"quorum", "status", "--bootstrap-controller", n.Controller},
		{"replicas", "verify", "t", "--bootstrap-server", n.Address},
		{"reassign", "status", "--bootstrap-server", n.Address},
	} {
		harness.MustRun(t, append(args, "--command-config", good)...)
	}

	stranger := harness.NewSecurity(t, "SASL_SSL", "SCRAM-SHA-512")
	for cause, file := range map[string]string{
		"SASL_AUTHENTICATION_FAILED": s.CommandConfig("admin", "wrong-S3cret"),
		"unknown authority":          stranger.CommandConfig("admin", harness.Password("admin")),
		"UNSUPPORTED_SASL_MECHANISM": s.CommandConfig("admin", harness.Password("admin"), "sasl.mechanism=PLAIN"),
		"security.protocol is":       s.CommandConfig("admin", "", "security.protocol=TLS"),
		"no such file":               good + ".missing",
	} {
		start := time.Now()
		_, stderr, ok := harness.Run(t, "quorum", "status", "--bootstrap-server", n.Address, "--command-config", file, "--timeout", "1m")
		if ok || time.Since(start) > 50*time.Second || !strings.Contains(stderr, cause) || strings.Contains(stderr, "S3cret") {
			t.Errorf("want a failure with %q at once; got after %v: %s", cause, time.Since(start), stderr)
		}
	}
}

func TestHostNamesAreVerified(t *testing.T) {
	t.Parallel()
	s := harness.NewSecurity(t, "SSL", "")
	certstest.WriteFile(t, s.KeyStore, s.CA.Issue(t, harness.NodeUser, certstest.Hosts("localhost")).KeyStore(t, certstest.PEM))
	n := harness.New(t, s.Settings()...)
	// The broker reaches its own controller at the bound address, which the certificate lacks.
	byAddress := func(address string) string { return strings.Replace(address, "localhost", "127.0.0.1", 1) }
	n.Configure("listeners=PLAINTEXT://"+n.Address+",CONTROLLER://"+byAddress(n.Controller),
		"advertised.listeners=PLAINTEXT://"+n.Address+",CONTROLLER://"+n.Controller)
	n.Restart()

	args := []string{"reassign", "status", "--bootstrap-server", byAddress(n.Address), "--command-config"}
	_, stderr, _ := harness.Run(t, append(args, s.CommandConfig("admin", ""))...)
	check.Contains(t, stderr, "is not valid for 127.0.0.1")
	harness.MustRun(t, append(args, s.CommandConfig("admin", "", "ssl.endpoint.identification.algorithm="))...)
}

func TestBadSecuritySettingsStopTheStart(t *testing.T) {
	t.Parallel()
	s := harness.NewSecurity(t, "SASL_SSL", "PLAIN")
	other := harness.NewSecurity(t, "SSL", "")
	for setting, want := range map[string]string{
		"ssl.keystore.location=/nonexistent/node.pem":                                      "/nonexistent/node.pem",
		"ssl.truststore.location=" + other.TrustStore:                                      "could not connect to each other",
		`listener.name.controller.plain.sasl.jaas.config=Module required password="S3cret`: "listener CONTROLLER",
		"sasl.mechanism.inter.broker.protocol=SCRAM-SHA-256":                               "not in the listener's sasl.enabled.mechanisms",
		"listener.name.plaintext.ssl.client.auth=maybe":                                    "listener.name.plaintext.ssl.client.auth",
	} {
		n := harness.New(t, s.Settings()...)
		n.Configure(setting)
		_, stderr, ok := harness.Run(t, "config", "check", n.Config())
		for _, text := range []string{stderr, n.Refuses(setting)} {
			if ok || !strings.Contains(text, want) || strings.Contains(text, "S3cret") {
				t.Errorf("%s: want an error with %q, got: %s", setting, want, text)
			}
		}
	}
}

func TestMetricsRequireAClientCertificateAndProbesDoNot(t *testing.T) {
	t.Parallel()
	nodelog.Expect(t, "a connection to the metrics listener failed")
	s := harness.NewSecurity(t, "SSL", "")
	address := "localhost:" + harness.FreePort(t)
	n := s.Start("klamm.metrics.listener="+address, "klamm.metrics.security.protocol=SSL",
		"ssl.client.auth=requested", "listener.name.metrics.ssl.client.auth=required")
	scrape := func(scheme string, config *tls.Config) (string, error) {
		scraper := http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
		resp, err := scraper.Get(scheme + "://" + address + "/metrics")
		if err != nil {
			return "", err
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if resp.StatusCode != http.StatusOK {
			err = errors.New(resp.Status)
		}
		return string(text), err
	}
	text, err := scrape("https", s.TLS("alice"))
	if err != nil || !regexp.MustCompile(`klamm_tls_certificate_expiry_days\{listener="METRICS"\} 29\.9`).MatchString(text) {
		t.Errorf("scrape with a certificate: %v\n%s", err, text)
	}
	for scheme, config := range map[string]*tls.Config{"https": {RootCAs: s.CA.Pool()}, "http": nil} {
		if _, err := scrape(scheme, config); err == nil {
			t.Errorf("%s without a certificate was served", scheme)
		}
	}
	stranger := &tls.Config{RootCAs: s.CA.Pool(), GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return &harness.NewSecurity(t, "SSL", "").TLS("alice").Certificates[0], nil
	}}
	if _, err := scrape("https", stranger); err == nil {
		t.Error("a certificate of another CA was served")
	}
	harness.MustRun(t, "probe", "--wait", "1m", "--ca-file", s.TrustStore, "https://"+address)
	healthCheck := check.Command(t, harness.Binary(t), "probe", "--live", "--timeout", "1m")
	healthCheck.Env = []string{"KAFKA_KLAMM_METRICS_LISTENER=" + address}
	if out, err := healthCheck.CombinedOutput(); err != nil {
		t.Errorf("the image's health check: %v\n%s", err, out)
	}
	if strings.Contains(n.Log(), "ssl.client.auth: ignored") {
		t.Errorf("the override is reported as ignored:\n%s", n.Log())
	}
}
