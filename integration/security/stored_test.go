//go:build integration

package security

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/internal/security/certs/certstest"
)

// A broker without a vote must use its dynamic settings before it can reach a controller.
// Kafka 4.4 does not start once the file is gone.
func TestStartsWithoutReplacedStores(t *testing.T) {
	t.Parallel()
	s, dir := harness.NewSecurity(t, "SSL", ""), t.TempDir()
	store := func(name string, id *certstest.Identity) string {
		return certstest.WriteFile(t, filepath.Join(dir, name), id.KeyStore(t, certstest.PEM))
	}
	one := []harness.Kind{harness.Klamm}
	c := harness.StartSplit(t, one, one, s.Settings()...)
	w, broker := harness.NewWorld(t, c, s.Options("admin")...), c.Nodes[0]
	renewed := s.CA.Issue(t, harness.NodeUser)
	second := "ssl.keystore.location=" + store("second.pem", renewed)
	check.NoError(t, alter(w, 1, "listener.name.plaintext."+second, "listener.name.controller."+second))
	w.Await("the new certificate", func() bool { return serves(s, broker.Address, renewed) })

	for _, first := range []string{store("expired.pem", s.CA.Issue(t, harness.NodeUser, certstest.Expired())), filepath.Join(dir, "gone.pem")} {
		broker.Stop()
		broker.Configure("ssl.keystore.location=" + first)
		harness.MustRun(t, "config", "check", broker.Config())
		broker.Restart()
		if !serves(s, broker.Address, renewed) {
			t.Errorf("with %s, the broker does not serve the new certificate", first)
		}
	}

	// With neither store, the error names both.
	broker.Stop()
	check.NoError(t, os.Remove(filepath.Join(dir, "second.pem")))
	check.Contains(t, broker.Refuses("no key store"), "gone.pem", "second.pem", "dynamic configs")
}

// The broker must reach the controller to learn that its dynamic login has been corrected.
func TestStartsWithAMistakenDynamicLogin(t *testing.T) {
	t.Parallel()
	nodelog.Expect(t, "the prefix is not the lower-case name")
	s, one := harness.NewSecurity(t, "SASL_PLAINTEXT", "PLAIN"), []harness.Kind{harness.Klamm}
	c := harness.StartSplit(t, one, one, s.Settings()...)
	w, broker := harness.NewWorld(t, c, s.Options("admin")...), c.Nodes[0]
	const key = "listener.name.controller.plain.sasl.jaas.config"
	check.NoError(t, alter(w, 1, key+"=org.apache.kafka.common.security.plain.PlainLoginModule required "+loginOf(harness.NodeUser, "mistyped")+";"))
	w.Await("the mistaken login", func() bool { return strings.Contains(broker.Log(), "applied new security settings") })
	broker.Kill()

	flags := []string{"--bootstrap-controller", c.Controllers[0].Controller, "--command-config", s.CommandConfig("admin", harness.Password("admin"))}
	described := harness.MustRun(t, append([]string{"config", "describe", "brokers/1", "--json"}, flags...)...)
	check.Contains(t, described, key)
	if strings.Contains(described, "mistyped") {
		t.Errorf("the description has the password:\n%s", described)
	}
	harness.MustRun(t, append([]string{"config", "unset", "brokers/1", key}, flags...)...)
	broker.Restart()
	w.CreateOn("t", []int32{1})
	check.Contains(t, broker.Log(), "klamm config unset brokers/1 "+key+" --bootstrap-controller")
}

func TestALostKeyStoreIsUnsetThroughTheController(t *testing.T) {
	t.Parallel()
	s, one := harness.NewSecurity(t, "SSL", ""), []harness.Kind{harness.Klamm}
	c := harness.StartSplit(t, one, one, s.Settings()...)
	w, broker := harness.NewWorld(t, c, s.Options("admin")...), c.Nodes[0]
	const key = "listener.name.plaintext.ssl.keystore.location"
	renewed := s.CA.Issue(t, harness.NodeUser)
	store := certstest.WriteFile(t, filepath.Join(t.TempDir(), "new.pem"), renewed.KeyStore(t, certstest.PEM))
	check.NoError(t, alter(w, 1, key+"="+store))
	w.Await("the new certificate", func() bool { return serves(s, broker.Address, renewed) })
	broker.Stop()
	check.NoError(t, os.Remove(store))

	const advice = "klamm config unset brokers/1 " + key + " --bootstrap-controller"
	check.Contains(t, harness.MustRun(t, "config", "check", broker.Config()), advice)
	check.Contains(t, broker.Refuses("its key store is gone"), advice)

	flags := []string{"--bootstrap-controller", c.Controllers[0].Controller, "--command-config", s.CommandConfig("admin", "")}
	config := func(line string, succeeds bool, parts ...string) {
		t.Helper()
		stdout, stderr, ok := harness.Run(t, append(strings.Fields("config "+line), flags...)...)
		check.Contains(t, stdout+stderr, parts...)
		if ok != succeeds {
			t.Fatalf("config %s: success is %v:\n%s%s", line, ok, stdout, stderr)
		}
	}
	config("describe brokers/1", true, key, store)
	config("set brokers/1 log.retention.hours=1", false, "can be set only in server.properties")
	config("set brokers/1 log.retention.ms=abc", false, "Not a number")
	config("describe brokers/1 log.retention.ms", false, "has no dynamic config")
	config("describe brokers/77", false, "no node with ID 77")
	config("set brokers log.retention.ms=1d", true, "-> 86400000")
	config("describe brokers/1 log.retention.ms", true, "all-brokers")
	config("unset brokers/1 "+key+" --dry-run", true, store)
	config("unset brokers/1 "+key, true, "no broker checks", store+" -> ")
	broker.Restart()
	w.CreateOn("t", []int32{1})
	config("set topics/t retention.ms=1h", true, "-> 3600000")
}

// This test also passes with KLAMM_NODE=kafka.
func TestDynamicPasswordComesFromAProvider(t *testing.T) {
	t.Parallel()
	s, dir := harness.NewSecurity(t, "SSL", ""), t.TempDir()
	n := s.Start()
	w, renewed := n.World(s.Options("admin")...), s.CA.Issue(t, harness.NodeUser)
	secrets := certstest.WriteFile(t, filepath.Join(dir, "secrets"), []byte("store="+certstest.Password+"\n"))
	const prefix = "listener.name.plaintext.ssl.keystore."
	if err := alter(w, 1, "config.providers=file", "config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider",
		prefix+"type=PKCS12", prefix+"password=${file:"+secrets+":store}",
		prefix+"location="+certstest.WriteFile(t, filepath.Join(dir, "node.p12"), renewed.KeyStore(t, certstest.PKCS12))); err != nil {
		t.Fatal(err)
	}
	w.Await("the new certificate", func() bool { return serves(s, n.Address, renewed) })
	n.Stop()
	n.Restart()
	w.Await("the new certificate after a restart", func() bool { return serves(s, n.Address, renewed) })
}

// The node would not start again with a reference that it cannot resolve.
func TestProviderInUseCannotBeRemovedForAllBrokers(t *testing.T) {
	t.Parallel()
	s := harness.NewSecurity(t, "SSL", "")
	n := s.Start()
	w, flags := n.World(s.Options("admin")...), []string{"-b", n.Address, "--command-config", s.CommandConfig("admin", "")}
	config := func(args ...string) (stderr string, ok bool) {
		_, stderr, ok = harness.Run(t, slices.Concat([]string{"config"}, args, flags)...)
		return stderr, ok
	}
	// The broker checks a change against the ones that it has applied.
	await := func(args ...string) {
		w.Await(strings.Join(args, " "), func() bool { _, ok := config(args...); return ok })
	}
	const key = "listener.name.plaintext.ssl.keystore.location"
	paths := certstest.WriteFile(t, filepath.Join(t.TempDir(), "paths"), []byte("store="+s.KeyStore+"\n"))
	await("set", "brokers", "config.providers=file", "config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider")
	await("set", "brokers/1", key+"=${file:"+paths+":store}")
	w.Await("the reference", func() bool {
		return strings.Contains(harness.MustRun(t, append([]string{"config", "describe", "brokers/1"}, flags...)...), key)
	})

	stderr, _ := config("unset", "brokers", "config.providers")
	check.Contains(t, stderr, key+" of node 1 refers to the config provider file")
	await("unset", "brokers/1", key)
	await("unset", "brokers", "config.providers")
}
