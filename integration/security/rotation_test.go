//go:build integration

package security

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/internal/security/certs/certstest"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// successor is the user that replaces harness.NodeUser.
const successor = "node2"

// operator runs the commands of the manual.
type operator struct {
	*harness.World
	s     *harness.Security
	admin []string
}

func newOperator(s *harness.Security, w *harness.World) operator {
	return operator{w, s, []string{"--bootstrap-server", strings.Join(w.Bootstrap(), ","), "--command-config", s.CommandConfig("admin", harness.Password("admin"))}}
}

func (o operator) run(input string, args ...string) {
	o.T.Helper()
	clustertest.Expect(o.T, input, slices.Concat(args, o.admin), 0)
}

func (o operator) setUser(user, password string) {
	o.T.Helper()
	o.run(password+"\n", "user", "set", user, "--mechanism", o.s.Mechanism)
}

// edit replaces texts in a node's configuration.
func (o operator) edit(n *harness.Node, oldAndNew ...string) {
	o.T.Helper()
	text := check.ReadFile(o.T, n.Config())
	edited := strings.NewReplacer(oldAndNew...).Replace(string(text))
	if edited == string(text) {
		o.T.Fatalf("%s has none of %q", n.Config(), oldAndNew)
	}
	certstest.WriteFile(o.T, n.Config(), []byte(edited))
}

// roll edits and restarts each node in turn.
func (o operator) roll(oldAndNew ...string) {
	o.T.Helper()
	for i, n := range o.Nodes {
		o.run("", "can-stop", strconv.Itoa(i+1), "--wait", "2m")
		n.Stop()
		o.edit(n, oldAndNew...)
		n.Restart()
	}
}

func (o operator) logsIn(n *harness.Node, user, password string) bool {
	conn, err := client.Dial(o.Within(), n.Controller, clientConfig(o.s.TLS(user), o.s.Login(user, password)))
	return err == nil && conn.Close() == nil
}

func loginOf(user, password string) string {
	return fmt.Sprintf("username=%q password=%q", user, password)
}

var (
	oldLogin = loginOf(harness.NodeUser, harness.Password(harness.NodeUser))
	newLogin = loginOf(successor, harness.Password(successor))
)

// The leader cannot log in to the restarted voter, which must fetch the log with its own login.
func TestStaticVoterServesWithAChangedPassword(t *testing.T) {
	t.Parallel()
	s := harness.NewSecurity(t, "SASL_PLAINTEXT", "SCRAM-SHA-256")
	o := newOperator(s, harness.NewWorld(t, s.StartCluster(3), s.Options("admin")...))
	id := o.Others(o.Controller())[0]
	n := o.Node(id)
	expectRefusedPeers(t)
	o.setUser(harness.NodeUser, "changed")
	o.Await("the new password", func() bool { return o.logsIn(n, harness.NodeUser, "changed") })
	n.Kill()
	o.edit(n, oldLogin, loginOf(harness.NodeUser, "changed"))
	n.Restart()
	o.CreateOn("t", []int32{id})
	o.Produce("t", "served")
}

func TestStaticVoterLearnsAUserThatItMissed(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	s := harness.NewSecurity(t, "SASL_PLAINTEXT", "SCRAM-SHA-256")
	o := newOperator(s, harness.NewWorld(t, s.StartCluster(3), s.Options("admin")...))
	o.Node(3).Stop()
	o.setUser(successor, harness.Password(successor))
	for _, n := range o.Nodes[:2] {
		o.Await("the new user", func() bool { return o.logsIn(n, successor, harness.Password(successor)) })
	}
	for _, n := range o.Nodes[:2] {
		n.Kill()
		o.edit(n, oldLogin, newLogin)
		n.Launch()
	}
	o.Node(1).Await()
	o.Node(2).Await()
	o.edit(o.Node(3), oldLogin, newLogin)
	o.Node(3).Restart()

	// It votes again: the quorum survives the loss of another voter.
	o.run("", "can-stop", "1", "--wait", "2m")
	o.Node(1).Stop()
	o.CreateOn("t", []int32{2, 3})
	o.AwaitISR("t", 2, 3)
}

// These are the steps of docs/operate/credentials.md and docs/reference/sasl.md, under a producer that must lose nothing.
func TestRotationWithoutAFullStop(t *testing.T) {
	harness.Soak(t)
	for _, quorum := range []string{"static", "dynamic"} {
		for _, mechanism := range []string{"SCRAM-SHA-512", "PLAIN"} {
			t.Run(quorum+"/"+mechanism, func(t *testing.T) {
				t.Parallel()
				s, next := harness.NewSecurity(t, "SASL_SSL", mechanism), certstest.NewCA(t, "next")
				both := s.CA.Pool()
				both.AddCert(next.Cert)
				opts := []kgo.Opt{kgo.DialTLSConfig(&tls.Config{RootCAs: both, ServerName: "localhost"}), kgo.SASL(s.Login("admin", harness.Password("admin")))}
				o := newOperator(s, harness.NewWorld(t, startQuorum(t, s, quorum == "dynamic"), opts...))
				o.Create("t", 3)
				o.AwaitISR("t", 1, 2, 3)
				l := startLoad(o.World, "t")
				o.rotateCA(next)
				o.rotateLogin() // its restarts also show that new connections work with the new CA
				l.AwaitMore(20)
				o.AwaitISR("t", 1, 2, 3)
				o.MustHave("t", l.Stop())
			})
		}
	}
}

func startQuorum(t *testing.T, s *harness.Security, dynamic bool) *harness.Cluster {
	c := harness.ConfiguredCluster(t, harness.Klamm, 3,
		s.Settings(slices.Concat(harness.Authorizer, []string{"min.insync.replicas=2", "listener.name.controller.ssl.client.auth=required"})...)...)
	var servers, voters []string
	for i, n := range c.Nodes {
		servers, voters = append(servers, n.Controller), append(voters, fmt.Sprintf("%d@%s:%s", i+1, n.Controller, protocol.NewUUID()))
	}
	for _, n := range c.Nodes {
		options := s.FormatOptions()
		if dynamic {
			n.Configure("controller.quorum.voters=", "controller.quorum.bootstrap.servers="+strings.Join(servers, ","))
			options = append(options, "--initial-controllers", strings.Join(voters, ","))
		}
		n.Format(options...)
	}
	c.Restart()
	return c
}

func (o operator) rotateCA(next *certstest.CA) {
	for i, step := range []struct {
		path string
		data []byte
	}{
		{o.s.TrustStore, certstest.TrustStore(o.T, certstest.PEM, o.s.CA, next)},
		{o.s.KeyStore, next.Issue(o.T, harness.NodeUser).KeyStore(o.T, certstest.PEM)},
		{o.s.TrustStore, certstest.TrustStore(o.T, certstest.PEM, next)},
	} {
		certstest.WriteFile(o.T, step.path, step.data)
		for _, n := range o.Nodes {
			o.Await("both listeners to reload", func() bool { return strings.Count(n.Log(), "reloaded the TLS stores") >= 2*(i+1) })
		}
	}
	o.s.CA = next
}

func (o operator) rotateLogin() {
	account := func(user string) string { return fmt.Sprintf(" user_%s=%q", user, harness.Password(user)) }
	const superUser = "super.users=User:" + harness.NodeUser + ";"
	scram := o.s.Mechanism != "PLAIN"
	if scram {
		o.setUser(successor, harness.Password(successor))
	}
	o.roll(superUser, superUser+"User:"+successor+";", account(harness.NodeUser), account(harness.NodeUser)+account(successor))
	o.roll(oldLogin, newLogin)
	if scram {
		o.run("", "user", "delete", harness.NodeUser, "--yes")
	}
	o.roll(superUser, "super.users=", account(harness.NodeUser), "")
	for _, n := range o.Nodes {
		_, err := client.Dial(o.Within(), n.Address, as(o.s, harness.NodeUser))
		if !client.IsAuthenticationFailure(err) {
			o.T.Errorf("the old login: got %v, want a refusal", err)
		}
	}
}
