//go:build integration

package kubernetes

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/consolelogin"
	"github.com/klamm/klamm/integration/internal/kubetest"
	"github.com/klamm/klamm/internal/security/certs/certstest"
)

const singleNode = "controllers.replicas=1,rollout.policy=one-at-a-time," + noSettling

// consolePod waits for the console's current pod, and returns one of its fields.
func (r *release) consolePod(field string) string {
	r.t.Helper()
	r.Kubectl("rollout", "status", "deployment/klamm-console", "--timeout="+patience.String())
	return r.Kubectl("get", "pods", "-l", "app.kubernetes.io/name=klamm-console", "--field-selector=status.phase=Running",
		"-o", "jsonpath={.items[0]."+field+"}")
}

// consoleService reaches a URL through the console's Service.
func (r *release) consoleService(url string, flags ...string) consolelogin.Site {
	r.t.Helper()
	r.consolePod("metadata.name")
	address := r.Kubectl("get", "service", "klamm-console", "-o", "jsonpath={.spec.clusterIP}:{.spec.ports[0].port}")
	return consolelogin.Site{URL: url, Flags: append(flags, "--connect-to", "::"+address)}
}

// forwardedConsole reaches the console from its own pod, and checks that nobody else can.
func (r *release) forwardedConsole() consolelogin.Site {
	r.t.Helper()
	site := consolelogin.Site{URL: "http://localhost:8080", Enter: r.EnterNetwork(r.consolePod("metadata.name"))}
	site.Await(r.t, "/readyz", "200 OK", "--include")
	if _, err := (consolelogin.Site{URL: "http://" + r.consolePod("status.podIP") + ":8080"}).Get(r.t, "/readyz"); err == nil {
		r.t.Error("the console listens on its pod's address")
	}
	return site
}

// enableConsoleAsPrinted runs the manual's command. Later changes keep its values.
func (r *release) enableConsoleAsPrinted() {
	r.t.Helper()
	r.flags = append(r.flags, "--set=console.enabled=true,console.tlsSecretName=console-tls,console.hosts={console.example.com}")
	if usesArgoCD() {
		r.apply()
		return
	}
	command := check.Blocks(check.Section(r.t, checkout+"/docs/operate/console.md", "As a service"), "sh")[0]
	check.Output(r.t, "", slices.Concat([]string{"env", "-C", checkout}, r.Command("bash", "-ec", command))...)
}

func TestConsoleValuesServeALoginAndRestartNoNode(t *testing.T) {
	r, ca := newRelease(t), certstest.NewCA(t, "ca")
	r.issue(ca, "klamm", "*."+nodesDomain)
	r.Kubectl("create", "secret", "generic", "alice", "--from-literal=password=secret")
	r.apply(singleNode, "tls.secretName=klamm-tls,sasl.enabled=true,sasl.users[0].name=alice,sasl.users[0].secretName=alice",
		"authorization.enabled=true,authorization.superUsers={User:alice}")
	r.klamm("topic", "create", "invoices")
	before := r.uids()

	identity := ca.Issue(t, "console", certstest.Hosts("console.example.com"))
	r.write(strings.Replace(tlsSecret(t, ca, identity), "klamm-tls", "console-tls", 1))
	r.enableConsoleAsPrinted()
	trust := certstest.WriteFile(t, t.TempDir()+"/ca.pem", certstest.TrustStore(t, certstest.PEM, ca))
	check.Contains(t, r.consoleService("https://console.example.com", "--cacert", trust).LogIn(t, "alice", "secret"), "invoices")

	// The test poses as the proxy. curl returns a secure cookie over HTTP only to localhost.
	r.apply("console.tlsSecretName=,console.pathPrefix=/kafka,console.allowChanges=true",
		fmt.Sprintf("console.trustedProxies={%s},console.allowFrom[0].ipBlock.cidr=%[1]s/32", kubetest.HostIP))
	r.consoleService("http://console.example.com/kafka").Await(t, "/topics", "A login needs HTTPS")
	proxied := r.consoleService("http://localhost/kafka", "--header", "X-Forwarded-Proto: https", "--header", "X-Forwarded-For: 192.0.2.1")
	check.Contains(t, proxied.LogIn(t, "alice", "secret"), "invoices", "New topic", `href="/kafka/`)

	r.flags = slices.DeleteFunc(r.flags, func(flag string) bool { return strings.HasPrefix(flag, "--set=console.") })
	r.apply("console.enabled=true")
	check.Contains(t, r.forwardedConsole().LogIn(t, "alice", "secret"), "invoices")

	r.apply("console.enabled=false")
	r.await("the end of the console", func() bool {
		return r.Kubectl("get", "pods,services,networkpolicies", "-l", "app.kubernetes.io/name=klamm-console", "-o", "name") == ""
	})
	r.mustHaveReplaced(before)
}

func TestConsoleValuesExposeNothingWithoutALoginUnlessAllowed(t *testing.T) {
	r := newRelease(t)
	r.apply(singleNode, "console.enabled=true")
	r.klamm("topic", "create", "invoices")
	r.forwardedConsole().Await(t, "/topics", "invoices")
	check.Equal(t, "restarts of a console that has started with its cluster", r.consolePod("status.containerStatuses[0].restartCount"), "0")

	r.apply("console.allowAnonymous=true")
	r.consoleService("http://klamm-console."+kubetest.Namespace+".svc:8080").Await(t, "/topics", "invoices")
}
