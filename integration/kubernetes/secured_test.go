//go:build integration

package kubernetes

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/kubetest"
	"github.com/klamm/klamm/internal/security/certs/certstest"
)

const (
	nodesDomain = "klamm-nodes." + kubetest.Namespace + ".svc.cluster.local"
	external    = "klamm.kafka.example.com:9094"
)

// tlsSecret returns the TLS Secret as cert-manager writes it.
func tlsSecret(t *testing.T, ca *certstest.CA, identity *certstest.Identity) string {
	return fmt.Sprintf("apiVersion: v1\nkind: Secret\ntype: kubernetes.io/tls\nmetadata: {name: klamm-tls}\nstringData: {tls.crt: %q, tls.key: %q, ca.crt: %q}\n",
		identity.ChainPEM(), identity.KeyPEM(t), certstest.TrustStore(t, certstest.PEM, ca))
}

func (r *release) write(manifest string) {
	check.Output(r.t, manifest, r.Command("kubectl", "apply", "--server-side", "-f", "-")...)
}

// issue writes the TLS Secret with a new certificate.
func (r *release) issue(ca *certstest.CA, name string, hosts ...string) *certstest.Identity {
	identity := ca.Issue(r.t, name, certstest.Hosts(hosts...))
	r.write(tlsSecret(r.t, ca, identity))
	return identity
}

func dialTLS(ca *certstest.CA) func(context.Context, string, string) (net.Conn, error) {
	return (&tls.Dialer{NetDialer: kubetest.Dialer, Config: &tls.Config{RootCAs: ca.Pool()}}).DialContext
}

func login(ca *certstest.CA, user, password string) []kgo.Opt {
	return []kgo.Opt{kgo.SeedBrokers(external), kgo.Dialer(dialTLS(ca)), kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism())}
}

// monitoringCRDs stand in for those of the Prometheus Operator, without their schemas.
func monitoringCRDs() (manifests string) {
	for _, kind := range []string{"PodMonitor", "PrometheusRule"} {
		manifests += fmt.Sprintf(`---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: %ss.monitoring.coreos.com}
spec:
  group: monitoring.coreos.com
  scope: Namespaced
  names: {plural: %[1]ss, kind: %s}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]
`, strings.ToLower(kind), kind)
	}
	return manifests
}

func TestSecuredExample(t *testing.T) {
	forBothQuorums(t, func(r *release, quorum string) {
		t, ca := r.t, certstest.NewCA(r.t, "ca")
		hosts := []string{"*." + nodesDomain, "*.kafka.example.com"}
		r.Create(monitoringCRDs())
		r.Kubectl("create", "secret", "generic", "klamm-admin", "--from-literal=password=first\n")
		r.flags = asFlags([]string{"--values=" + r.chart + "/examples/secured.yaml", "quorum=" + quorum, noSettling})
		if quorum == "combined" { // with the user and group that OpenShift would assign, and metrics over HTTPS
			r.flags = append(r.flags, asFlags([]string{
				"brokers.replicas=0,controllers.storage.volumes=2,podSecurityContext.runAsUser=1000650000,podSecurityContext.fsGroup=1000650000",
				`config.klamm\.metrics\.security\.protocol=SSL,config.listener\.name\.metrics\.ssl\.client\.auth=required`,
			})...)
		}
		r.issue(ca, "klamm", hosts[1])
		r.mustRefuse("add the DNS name *." + nodesDomain)
		r.issue(ca, "other", hosts...)
		r.mustRefuse("not a super user")
		r.issue(ca, "klamm", hosts...)
		r.apply()
		all := r.names()
		check.Contains(t, r.klamm("broker", "list"), "zone-0", "zone-1", "zone-2")
		l := r.startLoad(login(ca, "admin", "first")...)

		check.Output(t, "secret\n", r.Exec(all[0], "klamm", "user", "set", "alice")...)
		stranger := r.client(login(ca, "alice", "secret")...)
		check.Contains(t, fmt.Sprint(stranger.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr()), "TOPIC_AUTHORIZATION_FAILED")
		if err := r.client(kgo.SeedBrokers(all[0]+"."+nodesDomain+":9091"), kgo.Dialer(dialTLS(ca))).Ping(t.Context()); err == nil {
			t.Error("a client without a certificate may use the brokers' own listener")
		}

		l.step("rotation of the certificate", func() {
			before, renewed := r.uids(), r.issue(ca, "klamm", hosts...).TLS().Certificate[0]
			for _, pod := range all {
				port := map[bool]string{true: ":9093", false: ":9092"}[quorum == "split" && strings.Contains(pod, "controller")]
				r.await("the new certificate of "+pod, func() bool {
					conn, err := dialTLS(ca)(t.Context(), "tcp", pod+"."+nodesDomain+port)
					check.NoError(t, err)
					defer conn.Close()
					return bytes.Equal(conn.(*tls.Conn).ConnectionState().PeerCertificates[0].Raw, renewed)
				})
			}
			r.mustHaveReplaced(before)
		})
		l.step("upgrade", func() { r.oneAtATime(func() { r.apply(restart("secured")) }) })
		for _, claim := range []string{"data-1", "data"} {
			l.step("loss of the claim "+claim+" of two", func() {
				r.loseVolumes(claim, all[1])
				r.awaitHealthy(len(all))
			})
		}
		l.step("pause", func() {
			resume := r.pause(all[1])
			r.klammIn(all[1], "probe", "--live")
			resume()
			r.awaitHealthy(len(all))
		})
		l.finish()

		r.Kubectl("delete", "secret", "klamm-admin")
		r.Kubectl("create", "secret", "generic", "klamm-admin", "--from-literal=password=second")
		r.apply()
		r.await("the new password", func() bool { return r.client(login(ca, "admin", "second")...).Ping(t.Context()) == nil })
	})
}

func TestTrustBundleOutlastsTheChangeOfTheCA(t *testing.T) {
	r, old, next := newRelease(t), certstest.NewCA(t, "old"), certstest.NewCA(t, "next")
	hosts := []string{"*." + nodesDomain, "klamm." + kubetest.Namespace + ".svc.cluster.local"}
	trust := func(cas ...*certstest.CA) {
		r.write(fmt.Sprintf("apiVersion: v1\nkind: ConfigMap\nmetadata: {name: trust}\ndata: {bundle.pem: %q}\n", certstest.TrustStore(t, certstest.PEM, cas...)))
	}
	// dial presents a certificate from the client's CA, and trusts those of the nodes.
	dial := func(client *certstest.CA, nodes ...*certstest.CA) kgo.Opt {
		roots, identity := x509.NewCertPool(), client.Issue(t, "client").TLS()
		roots.AppendCertsFromPEM(certstest.TrustStore(t, certstest.PEM, nodes...))
		return kgo.Dialer((&tls.Dialer{NetDialer: kubetest.Dialer, Config: &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{identity}}}).DialContext)
	}
	awaitAll := func(what string, accepted bool, dialer kgo.Opt) {
		for _, pod := range r.names() {
			r.await(pod+" to "+what, func() bool {
				client := r.client(kgo.SeedBrokers(pod+"."+nodesDomain+":9092"), dialer)
				defer client.Close()
				return (client.Ping(t.Context()) == nil) == accepted
			})
		}
	}
	r.issue(old, "klamm", hosts...)
	r.flags = asFlags([]string{"tls.secretName=klamm-tls,tls.clientAuth=required,tls.trustBundle.configMapName=trust,tls.trustBundle.key=bundle.pem", noSettling})
	trust(next)
	r.mustRefuse("could not connect to each other")
	trust(old)
	r.apply()
	before := r.uids()

	trust(old, next)
	awaitAll("trust the next CA", true, dial(next, old))
	l := r.startLoad(dial(next, old, next))
	l.step("change of the CA", func() {
		r.issue(next, "klamm", hosts...)
		awaitAll("use the next CA, and still trust the old one", true, dial(old, next))
		trust(next)
		awaitAll("refuse the old CA", false, dial(old, next))
		r.mustHaveReplaced(before)
	})
	l.step("new connections", func() {
		r.deletePods("klamm-controller-1")
		r.awaitHealthy(3)
		r.apply()
	})
	l.finish()
}

func TestNodePortsAndTheChangeToTLS(t *testing.T) {
	r, ca := newRelease(t), certstest.NewCA(t, "ca")
	r.apply("external.enabled=true,external.allowAnonymous=true", noSettling)
	r.apply("external.type=NodePort")
	bootstrap := kubetest.HostIP + ":" + r.Kubectl("get", "service", "klamm-external", "-o", "jsonpath={.spec.ports[0].nodePort}")
	kcat := []string{harness.Need(t, "kcat", "apt-get install kcat"), "-b", bootstrap}
	listing := check.Output(t, "", append(kcat, "-L")...)
	check.Equal(t, "brokers at a node port", len(regexp.MustCompile(`broker \d at `+kubetest.HostIP+`:3\d{4}`).FindAllString(listing, -1)), 3)
	check.Output(t, "before\n", append(kcat, "-P", "-t", topic)...)

	r.issue(ca, "klamm", "*."+nodesDomain, kubetest.HostIP)
	r.mustRefuse("rollout.policy=all-at-once", "tls.secretName=klamm-tls")
	r.apply("tls.secretName=klamm-tls", "rollout.policy=all-at-once")
	trust := certstest.WriteFile(t, t.TempDir()+"/ca.pem", certstest.TrustStore(t, certstest.PEM, ca))
	check.Equal(t, "records", check.Output(t, "", append(kcat, "-X", "security.protocol=SSL", "-X", "ssl.ca.location="+trust, "-C", "-t", topic, "-e")...), "before\n")

	// The steps of "Grow the volumes" in the manual. Nothing here can resize a claim.
	r.Kubectl("delete", "statefulset", "klamm-controller", "--cascade=orphan")
	before := r.uids()
	r.apply("controllers.storage.size=20Gi")
	r.mustHaveReplaced(before)
	r.Kubectl("delete", "statefulset", "klamm-controller", "--cascade=orphan")
	r.apply("controllers.storage.volumes=2")
	r.awaitHealthy(3)
	check.Contains(t, r.klamm("storage", "info", "-c", "/mnt/shared/config/server.properties"), "/var/lib/kafka/data-1/logs")
}
