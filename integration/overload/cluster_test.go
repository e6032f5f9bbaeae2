//go:build integration

package overload

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/cgroup"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/crowd"
	"github.com/klamm/klamm/integration/internal/nodelog"
)

const (
	overloadTime = 25 * time.Second
	steadyTopic  = "steady"
)

// start starts three combined nodes, of which the first get the limits. security may be nil.
func start(t *testing.T, security *harness.Security, limits ...cgroup.Limit) *harness.World {
	harness.Soak(t)
	settings := []string{harness.WithMetrics, "min.insync.replicas=2"}
	var formatOptions []string
	var clientOptions []kgo.Opt
	if security != nil {
		settings = security.Settings(append(settings, "ssl.client.auth=none")...)
		formatOptions, clientOptions = security.FormatOptions(), security.Options("admin")
	}
	c := harness.ConfiguredCluster(t, "", 3, settings...)
	for i, n := range c.Nodes {
		n.Format(formatOptions...)
		if i < len(limits) {
			group, err := cgroup.New(limits[i])
			if err != nil {
				check.SkipUnavailable(t, "%v", err)
			}
			t.Cleanup(func() { check.NoError(t, group.Close()) })
			n.Wrap(group.Wrapper()...)
		}
	}
	nodelog.Fault(t) // A node with a fraction of a core is slow from its start.
	c.Restart()
	return harness.NewWorld(t, c, clientOptions...)
}

// withRSA replaces the nodes' certificate with a self-signed certificate whose key is RSA-2048. It returns
// the TLS settings of a client.
func withRSA(t *testing.T, s *harness.Security) *tls.Config {
	key, certificate := filepath.Join(t.TempDir(), "key.pem"), filepath.Join(t.TempDir(), "certificate.pem")
	check.Output(t, "", harness.Need(t, "openssl", "apt-get install openssl"), "req", "-x509", "-newkey", "rsa:2048", "-nodes",
		"-keyout", key, "-out", certificate, "-subj", "/CN=node", "-addext", "subjectAltName=DNS:localhost")
	check.WriteFile(t, s.KeyStore, slices.Concat(check.ReadFile(t, key), check.ReadFile(t, certificate)))
	check.WriteFile(t, s.TrustStore, check.ReadFile(t, certificate))
	block, _ := pem.Decode(check.ReadFile(t, certificate))
	var err error
	s.CA.Cert, err = x509.ParseCertificate(block.Bytes)
	check.NoError(t, err)
	return s.TLS("")
}

// during runs a load until the steps return.
func during(t *testing.T, load func(context.Context), steps func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { load(ctx) })
	steps()
}

// lasting runs a load for overloadTime, and calls atEnd while it still runs.
func lasting(t *testing.T, load func(context.Context), atEnd func()) {
	during(t, load, func() {
		time.Sleep(overloadTime)
		atEnd()
	})
}

// mustWithstand runs an overload beside a steady application. No node may exit, be fenced or leave an ISR,
// the service must return, and every record must arrive.
func mustWithstand(w *harness.World, overload func()) {
	t := w.T
	t.Helper()
	w.CreateOn(steadyTopic, []int32{1, 2, 3}, []int32{2, 3, 1}, []int32{3, 1, 2})
	w.AwaitISR(steadyTopic, 1, 2, 3)
	producer := w.NewClient(crowd.ApplicationOptions...)
	app, err := crowd.StartApplication(w.Within(), producer, steadyTopic, 3)
	check.NoError(t, err)
	defer app.Stop()

	overload()
	during := app.Progress()
	t.Logf("%d of the application's %d records were acknowledged during the overload", len(during.Acknowledged), during.Sent)
	recovery, isNormal := app.AwaitNormalService(w.Within())
	for i, n := range w.Nodes {
		for _, symptom := range []string{`"message":"fenced by the controller`, `"message":"disconnecting clients`, `"evidence":`} {
			if count := strings.Count(n.Log(), symptom); count > 0 {
				t.Errorf("the log of node %d has %s %d times", i+1, symptom, count)
			}
		}
		if series, ok := n.Metrics(); !ok || series["kafka_server_replicamanager_isrshrinks_total"] > 0 {
			t.Errorf("node %d has stopped, or has shrunk an ISR", i+1)
		}
	}
	if !isNormal {
		t.Fatalf("the service has not returned after %v", recovery)
	}
	app.Stop()
	check.NoError(t, producer.Flush(w.Within()))
	all := app.Progress()
	t.Logf("its longest wait was %v, and its records stayed slow for %v after the overload", all.LongestWait, recovery)
	check.Equal(t, "the number of acknowledged records", len(all.Acknowledged), all.Sent)
	w.MustHave(steadyTopic, all.Acknowledged)
}
