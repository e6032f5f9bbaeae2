//go:build integration

package security

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	franzoauth "github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/nodelog"
)

const shortSessions = "listener.name.sasl_ssl.connections.max.reauth.ms=1500"

// count returns a counter of the first node's listener SASL_SSL.
func (s *site) count(name string) (total float64) {
	series, _ := s.Nodes[0].Metrics()
	for key, value := range series {
		if strings.HasSuffix(key, fmt.Sprintf("_%s{listener=%q}", name, saslSSL)) {
			total += value
		}
	}
	return total
}

func (s *site) expectRefused(what string, err error) {
	s.t.Helper()
	if !errors.Is(err, kerr.SaslAuthenticationFailed) {
		s.t.Errorf("%s: got %v, want SASL_AUTHENTICATION_FAILED", what, err)
	}
}

func TestFranzReauthenticates(t *testing.T) {
	t.Parallel()
	s := startSite(t, siteOptions{kind: harness.Klamm, settings: []string{shortSessions}})
	s.CreateOn("t", []int32{1})
	for _, mechanism := range mechanisms {
		client, before := s.franz(attempt{saslSSL, mechanism}), s.count("successful_reauthentication_total")
		s.Await("a re-authentication with "+mechanism, func() bool {
			time.Sleep(50 * time.Millisecond)
			check.NoError(t, client.ProduceSync(s.Within(), &kgo.Record{Topic: "t"}).FirstErr())
			return s.count("successful_reauthentication_total") > before
		})
		client.Close()
	}
	if n := s.count("failed_reauthentication_total"); n > 0 {
		t.Errorf("%v re-authentications failed", n)
	}
}

func TestJavaReauthenticates(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	s := startSite(t, siteOptions{settings: []string{shortSessions}})
	all := slices.DeleteFunc(attempts(mechanisms...), func(a attempt) bool { return a.listener != saslSSL })
	want := s.createTopics(all)
	if got := withJava(s, all, "2"); !slices.Equal(got, want) {
		t.Errorf("consumed %q, want %q", got, want)
	}
}

func TestOAuthKeyRotation(t *testing.T) {
	t.Parallel()
	nodelog.Expect(t, "cannot load the OAuth signing keys")
	s := startSite(t, siteOptions{kind: harness.Klamm})
	old := franzoauth.Auth{Token: s.provider.Token("alice", nil)}.AsMechanism()
	check.NoError(t, s.ping(old))
	s.provider.Rotate()
	s.provider.Withdraw()
	current := franzoauth.Auth{Token: s.provider.Token("alice", nil)}.AsMechanism()
	check.NoError(t, s.ping(current))
	s.provider.Down.Store(true)
	check.NoError(t, s.ping(current))
	s.expectRefused("a token of a withdrawn key", s.ping(old))
	s.Logged(s.Nodes[0], "the token's key")
}

// TestNodesOutliveTheirOAuthTokens runs a cluster for several lifetimes of its tokens.
func TestNodesOutliveTheirOAuthTokens(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	s := startSite(t, siteOptions{nodes: 3, between: oauth, tokenLifetime: 4 * time.Second, settings: []string{"sasl.oauthbearer.clock.skew.seconds=0"}})
	s.Create("t", 3)
	for i := range 12 {
		s.provider.Rotate()
		s.Produce("t", fmt.Sprint(i))
		time.Sleep(time.Second)
	}
	s.Create("later", 3)
	s.AwaitISR("t", 1, 2, 3)
	s.AwaitISR("later", 1, 2, 3)
}

func TestKerberosKeysAndTicketsAreRenewed(t *testing.T) {
	t.Parallel()
	s := startSite(t, siteOptions{kind: harness.Klamm})
	properties := s.properties(attempt{saslSSL, gssapi})
	old := s.klammLogin(properties)
	check.NoError(t, s.ping(old))
	for _, kind := range []string{"aes128-cts-hmac-sha1-96", "aes128-cts-hmac-sha256-128", "aes256-cts-hmac-sha384-192"} {
		s.kdc.rekey(servicePrincipal, "-e", kind)
		s.kdc.run("kadmin.local", "set_string", servicePrincipal, "session_enctypes", kind)
		if err := s.ping(s.klammLogin(properties)); err != nil {
			t.Errorf("with a new key of the type %s: %v", kind, err)
		}
	}
	check.NoError(t, s.ping(old))

	properties["sasl.kerberos.min.time.before.relogin"], properties["sasl.kerberos.ticket.renew.window.factor"] = "0", "0"
	properties["sasl.kerberos.ticket.renew.jitter"] = "0"
	issued := func() int { return strings.Count(s.kdc.log(), "alice@"+realm+" for "+servicePrincipal) }
	login, before := s.klammLogin(properties), issued()
	s.Await("a second ticket", func() bool {
		time.Sleep(100 * time.Millisecond)
		check.NoError(t, s.ping(login))
		return issued() >= before+2
	})
}
