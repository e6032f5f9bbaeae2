//go:build integration

package operations

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/checkout"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/internal/base/pagetest"
	"github.com/klamm/klamm/internal/security/certs/certstest"
)

// team is a secured cluster whose users share a console.
type team struct {
	*harness.World
	security          *harness.Security
	admin             *admin.Client
	certFile, keyFile string // of the console or its proxy
}

const teamMechanism = "SCRAM-SHA-256"

func startTeam(t *testing.T, nodes int, settings ...string) *team {
	nodelog.Expect(t, "the mechanism is not enabled") // The console tries SCRAM-SHA-512 first.
	security := harness.NewSecurity(t, "SASL_SSL", teamMechanism)
	settings = append(settings, "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "transaction.state.log.min.isr=1",
		"offsets.topic.replication.factor=1", "transaction.state.log.replication.factor=1")
	w := harness.NewWorld(t, security.StartCluster(nodes, append(settings, harness.Authorizer...)...), security.Options("admin")...)
	cluster, err := admin.New(admin.Config{Servers: w.Bootstrap(), Timeout: time.Minute, Properties: map[string]string{
		"security.protocol": "SASL_SSL", "ssl.truststore.type": "PEM", "ssl.truststore.location": security.TrustStore,
		"sasl.mechanism": teamMechanism, "sasl.username": "admin", "sasl.password": harness.Password("admin"),
	}})
	check.NoError(t, err)
	t.Cleanup(cluster.Close)
	dir, identity := t.TempDir(), security.CA.Issue(t, "console")
	return &team{
		World: w, security: security, admin: cluster,
		certFile: certstest.WriteFile(t, filepath.Join(dir, "console.crt"), identity.ChainPEM()),
		keyFile:  certstest.WriteFile(t, filepath.Join(dir, "console.key"), identity.KeyPEM(t)),
	}
}

// run runs a command as a super user.
func (tm *team) run(command string) {
	tm.T.Helper()
	login := tm.security.CommandConfig("admin", harness.Password("admin"))
	harness.MustRun(tm.T, append(strings.Fields(command), "-b", tm.Bootstrap()[0], "--command-config", login)...)
}

func (tm *team) setPassword(user, password string) {
	tm.T.Helper()
	check.NoError(tm.T, tm.admin.SetPassword(tm.Within(), admin.Credential{User: user, Mechanism: teamMechanism, Iterations: 4096}, password))
}

// fromManual returns the first block of the page on sharing the console that has a text, with the test's addresses and files.
func (tm *team) fromManual(text, port string) string {
	page := string(check.ReadFile(tm.T, checkout.Path(tm.T, "docs", "operate", "console.md")))
	ours := strings.NewReplacer("\\\n", "", "broker1:9092", tm.Bootstrap()[0], "ca.pem", tm.security.TrustStore,
		"console.crt", tm.certFile, "console.key", tm.keyFile, ":8443", "localhost:"+port, "8080", port)
	for _, block := range regexp.MustCompile("(?s)```\\w+\n(.*?)```").FindAllStringSubmatch(page, -1) {
		if strings.Contains(block[1], text) {
			return ours.Replace(block[1])
		}
	}
	tm.T.Fatalf("no block of the page has %q", text)
	return ""
}

// testPace shortens the waits for samples and for the checks of credentials.
const testPace = " --sample-interval 200ms --timeout 1m"

func (tm *team) startWithCertificate(flags string) *site {
	return startSite(tm.World, strings.Fields(tm.fromManual("--https-cert", "0") + flags)[1:]...)
}

// startBehindNginx returns the console under the URL that it prints, which must be the proxy's.
func (tm *team) startBehindNginx(flags string) *site {
	port, proxyPort, dir := harness.FreePort(tm.T), harness.FreePort(tm.T), tm.T.TempDir()
	command := strings.Replace(tm.fromManual("--trusted-proxy", port), "tools.example.com", "localhost:"+proxyPort, 1)
	s := startSite(tm.World, strings.Fields(command + flags)[1:]...)
	file := certstest.WriteFile(tm.T, filepath.Join(dir, "nginx.conf"), fmt.Appendf(nil, `daemon off; master_process off; pid nginx.pid; events {}
		http {
			access_log off; client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
			server { listen 127.0.0.1:%s ssl; ssl_certificate %s; ssl_certificate_key %s; %s }
		}`, proxyPort, tm.certFile, tm.keyFile, tm.fromManual("proxy_pass", port)))
	nginx := harness.Need(tm.T, "/usr/sbin/nginx", "apt-get install nginx")
	harness.StartProcess(tm.T, "nginx", []string{nginx, "-p", dir, "-c", file, "-e", "stderr"}, func(string) {})
	tm.Await("nginx", func() bool {
		resp, err := tm.visit(s).Client.Get(s.URL + "/livez")
		return err == nil && resp.Body.Close() == nil
	})
	return s
}

// visit returns a browser without a session.
func (tm *team) visit(s *site) *pagetest.Site {
	visitor := pagetest.New(tm.T, s.URL)
	visitor.Client.Transport = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: tm.security.CA.Pool()}}
	return visitor
}

func (tm *team) logIn(s *site, user string) *pagetest.Site {
	tm.T.Helper()
	visitor := tm.visit(s)
	visitor.LogIn(user, harness.Password(user), http.StatusOK, user+" Log out")
	return visitor
}
