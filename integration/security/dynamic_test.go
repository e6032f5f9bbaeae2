//go:build integration

package security

import (
	"errors"
	"net"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/internal/security/certs/certstest"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// The tests in this file also pass with KLAMM_NODE=kafka.

func TestConfigChangeReplacesCertificate(t *testing.T) {
	t.Parallel()
	s := harness.NewSecurity(t, "SSL", "")
	n := s.Start()
	w := n.World(s.Options("admin")...)
	const key = "listener.name.plaintext.ssl.keystore.location="
	store := func(id *certstest.Identity) string {
		return certstest.WriteFile(t, filepath.Join(t.TempDir(), "node.pem"), id.KeyStore(t, certstest.PEM))
	}
	for name, path := range map[string]string{
		"a missing file":  "/nonexistent/node.pem",
		"another subject": store(s.CA.Issue(t, "other")),
		"fewer hosts":     store(s.CA.Issue(t, harness.NodeUser, certstest.Hosts("example.test"))),
		"an unknown CA":   store(certstest.NewCA(t, "other").Issue(t, harness.NodeUser)),
		"an expired one":  store(s.CA.Issue(t, harness.NodeUser, certstest.Expired())),
	} {
		if err := alter(w, 1, key+path); !errors.Is(err, protocol.ErrInvalidRequest) {
			t.Errorf("%s: got %v, want INVALID_REQUEST", name, err)
		}
	}

	renewed := s.CA.Issue(t, harness.NodeUser)
	path := store(renewed)
	check.NoError(t, alter(w, 1, key+path))
	w.Await("the new certificate", func() bool { return serves(s, n.Address, renewed) })
	if serves(s, n.Controller, renewed) {
		t.Error("the change has also reached the controller listener")
	}

	// Setting the same location again checks the file.
	certstest.WriteFile(t, path, []byte("garbage"))
	if err := alter(w, 1, key+path); !errors.Is(err, protocol.ErrInvalidRequest) {
		t.Errorf("a damaged file: got %v, want INVALID_REQUEST", err)
	}
	certstest.WriteFile(t, path, renewed.KeyStore(t, certstest.PEM))
	n.Stop()
	n.Restart()
	w.Await("the new certificate after a restart", func() bool { return serves(s, n.Address, renewed) })
}

func TestListenersAreAddedAndRemovedAtRunTime(t *testing.T) {
	t.Parallel()
	nodelog.Expect(t, "listeners has no effect")
	s := harness.NewSecurity(t, "SASL_PLAINTEXT", "PLAIN")
	n := harness.New(t)
	n.Configure("advertised.listeners=PLAINTEXT://" + n.Address)
	n.Restart()
	w := n.World()
	added := "localhost:" + harness.FreePort(t)
	static := "listeners=PLAINTEXT://" + n.Address + ",CONTROLLER://" + n.Controller
	const protocols = "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,ADDED:"
	login := []string{
		"listener.name.added.sasl.enabled.mechanisms=PLAIN",
		`listener.name.added.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="` + harness.Password("alice") + `";`,
	}
	refused := func(name string, configs ...string) {
		t.Helper()
		if err := alter(w, 1, configs...); !errors.Is(err, protocol.ErrInvalidRequest) {
			t.Errorf("%s: got %v, want INVALID_REQUEST", name, err)
		}
	}
	refused("no protocol", static+",ADDED://"+added)
	refused("a port in use", static+",ADDED://"+n.Address, protocols+"PLAINTEXT")
	refused("without the advertised listener", "listeners=ADDED://"+added+",CONTROLLER://"+n.Controller, protocols+"PLAINTEXT")

	check.NoError(t, alter(w, 1, append(login, static+",ADDED://"+added, protocols+"SASL_PLAINTEXT")...))
	var conn *client.Conn
	opens := func() bool {
		var err error
		conn, err = client.Dial(w.Within(), added, as(s, "alice"))
		return err == nil
	}
	w.Await("the added listener", opens)
	conn.Close()
	if _, err := ask[*kmsg.MetadataResponse](w, added, client.Config{}, kmsg.NewPtrMetadataRequest()); err == nil {
		t.Error("the added listener serves without a login")
	}
	refused("another protocol", protocols+"PLAINTEXT")

	n.Stop()
	n.Restart()
	w.Await("the added listener after a restart", opens)
	defer conn.Close()
	check.NoError(t, alter(w, 1, static))
	w.Await("the removed listener to close", func() bool {
		probe, err := net.Dial("tcp", added)
		if err == nil {
			probe.Close()
		}
		return err != nil && conn.Err() != nil
	})
	w.CreateOn("t", []int32{1})
}
