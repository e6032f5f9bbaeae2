package sasl

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/sasl"
	franz "github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/login"
	"github.com/klamm/klamm/internal/security/certs/certstest"
	"github.com/klamm/klamm/internal/security/sasl/oauth/oauthtest"
)

const (
	validatorClass = kafkaSecurity + "oauthbearer.OAuthBearerValidatorCallbackHandler"
	providerLogin  = loginHandlerKey + "=" + kafkaSecurity + "oauthbearer.OAuthBearerLoginCallbackHandler"
	tokenURL       = "sasl.oauthbearer.token.endpoint.url="
)

func signedSettings(keysURL string, more ...string) []string {
	return append([]string{
		"sasl.enabled.mechanisms=OAUTHBEARER", "oauthbearer." + serverHandlerKey + "=" + validatorClass,
		"oauthbearer.sasl.oauthbearer.jwks.endpoint.url=" + keysURL,
		"sasl.oauthbearer.expected.issuer=" + oauthtest.Issuer, "sasl.oauthbearer.expected.audience=other, " + oauthtest.Audience,
	}, more...)
}

func bearer(token string) sasl.Mechanism { return franz.Auth{Token: token}.AsMechanism() }

func oauthOptions(options string) string {
	return jaasKey + "=" + oauthModule + " required " + options + ";"
}

func startProvider(t *testing.T, settings ...string) (*oauthtest.Provider, login.Mechanism) {
	t.Parallel()
	p := oauthtest.New(t, time.Hour)
	p.Start()
	return p, serve(t, serverConfig(signedSettings(p.URL+"/keys", settings...)...))
}

func TestSignedTokens(t *testing.T) {
	type claims = map[string]any
	p, now := oauthtest.New(t, time.Hour), time.Now().Unix()
	keys := "file://" + writeFile(t, strings.Replace(string(p.KeySet()), "[", `[{"kty":"future"},{"kty":"oct","k":"AAAA"},`, 1))
	server := serve(t, serverConfig(signedSettings(keys)...))
	if id := expectUser(t, server, bearer(p.Token("alice", claims{"aud": []string{"x", "kafka"}, "exp": now + 99})), "alice"); id.Expires.Unix() != now+99 {
		t.Errorf("the login expires at %s", id.Expires)
	}
	expectUser(t, server, bearer(p.Token("skewed", claims{"iat": now - 99, "exp": now - 1, "nbf": now + 9})), "skewed")

	parts, other := strings.Split(p.Token("alice", nil), "."), strings.Split(p.Token("admin", nil), ".")
	header := func(text string) string {
		return base64.RawURLEncoding.EncodeToString([]byte(text)) + "." + parts[1] + "."
	}
	for token, want := range map[string]string{
		p.Token("a", claims{"exp": now - 31}):      "expired",
		p.Token("a", claims{"exp": nil}):           "no claim exp",
		p.Token("a", claims{"exp": 1e300}):         "not a time",
		p.Token("a", claims{"iat": nil}):           "no claim iat",
		p.Token("a", claims{"nbf": now + 999}):     "not valid before",
		p.Token("a", claims{"iss": "x"}):           "issuer",
		p.Token("a", claims{"iss": nil}):           "issuer",
		p.Token("a", claims{"aud": "x"}):           "audience",
		p.Token("a", claims{"aud": nil}):           "audience",
		p.Token(" ", nil):                          "no user name",
		parts[0] + "." + other[1] + "." + parts[2]: "signature does not match",
		header(`{"alg":"none"}`):                   "not an asymmetric signature",
		header(`{"alg":"HS256"}`) + parts[2]:       "not an asymmetric signature",
		"S3cret":                                   "not a signed JSON Web Token",
	} {
		if failure := expectRefusal(t, server, bearer(token), want); failure.Message != `{"status":"invalid_token"}` {
			t.Errorf("the client is told %s", failure.Message)
		}
	}
	expectRefusal(t, server, franz.Auth{Zid: "admin", Token: p.Token("alice", nil)}.AsMechanism(), "authorization id")

	lenient := serve(t, serverConfig(signedSettings(keys, "sasl.oauthbearer.sub.claim.name=email",
		"sasl.oauthbearer.expected.issuer=", "sasl.oauthbearer.allow.unverified.issuer=true",
		"sasl.oauthbearer.expected.audience=", "sasl.oauthbearer.allow.unverified.audience=true")...))
	expectUser(t, lenient, bearer(p.Token("a", claims{"email": "a@b", "iss": nil, "aud": "x"})), "a@b")
}

func TestKeyRotation(t *testing.T) {
	p, server := startProvider(t)
	c := client(t, oauthName, providerLogin, tokenURL+p.URL+"/token", oauthOptions(`clientId=node clientSecret="`+oauthtest.Secret+`"`))
	expectUser(t, server, c, "node")
	expectUser(t, server, c, "node")
	if n := p.TokenRequests.Load(); n != 1 {
		t.Errorf("two logins made %d token requests", n)
	}
	p.Rotate()
	p.Withdraw()
	expectUser(t, server, bearer(p.Token("alice", nil)), "alice")
	expectRefusal(t, server, c, "is not in "+p.URL)
	expectUser(t, server, c, "node") // the refusal has discarded the token
}

func TestUnknownKeysCauseFewFetchesAndAnOutageKeepsTheKeys(t *testing.T) {
	p, server := startProvider(t, "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms=5000")
	start, valid, forged := time.Now(), bearer(p.Token("alice", nil)), bearer(oauthtest.New(t, time.Hour).Token("alice", nil))
	expectUser(t, server, valid, "alice")
	p.Down.Store(true)
	var logins sync.WaitGroup
	for range 50 {
		logins.Go(func() {
			_, err := logIn(server, forged)
			expectError(t, err, "HTTP status 503")
		})
	}
	logins.Wait()
	if n := p.KeyRequests.Load(); n > 1+int64(time.Since(start)/time.Second) {
		t.Errorf("%d fetches in %s", n, time.Since(start))
	}
	expectUser(t, server, valid, "alice")
}

func TestEndpointsAreVerifiedWithTheModulesTrustStore(t *testing.T) {
	p, ca := oauthtest.New(t, time.Hour), certstest.NewCA(t, "provider")
	p.TLS = &tls.Config{Certificates: []tls.Certificate{ca.Issue(t, "provider").TLS()}}
	p.StartTLS()
	trust := `ssl.truststore.type=PEM ssl.truststore.location="` + writeFile(t, string(ca.ChainPEM())) + `"`
	server := serve(t, serverConfig(signedSettings(p.URL+"/keys", "oauthbearer."+oauthOptions(trust))...))
	with := func(secret, options string) sasl.Mechanism {
		return client(t, oauthName, providerLogin, tokenURL+p.URL+"/token", oauthOptions(options), "sasl.login.retry.backoff.max.ms=0",
			"sasl.oauthbearer.client.credentials.client.id=tool", "sasl.oauthbearer.client.credentials.client.secret="+secret)
	}
	expectUser(t, server, with(oauthtest.Secret, trust), "tool")
	_, err := logIn(server, with(oauthtest.Secret, ""))
	expectError(t, err, "is not accepted")
	_, err = logIn(server, with("wrong-S3cret", trust))
	expectError(t, err, `HTTP status 401, error "invalid_client"`)
}

func TestAddressesMustBeStaticOrAllowed(t *testing.T) {
	const property = "org.apache.kafka.sasl.oauthbearer.allowed.urls"
	keys := "file:" + writeFile(t, `{"keys":[]}`)
	cfg := serverConfig(signedSettings(keys)...)
	cfg.Properties = Properties{property: "file:/other"}
	_, err := NewServer(cfg)
	expectError(t, err, property)
	cfg.Properties, cfg.Static = nil, lookup()
	_, err = NewServer(cfg)
	expectError(t, err, property)
	cfg.Properties = Properties{property: "file:/other, " + keys}
	serve(t, cfg)
}

func TestTokenFileIsReadAtEveryLogin(t *testing.T) {
	p, server := startProvider(t)
	path := writeFile(t, p.Token("first", nil)+"\n")
	c := client(t, oauthName, providerLogin, tokenURL+"file:"+path)
	expectUser(t, server, c, "first")
	certstest.WriteFile(t, path, []byte(p.Token("second", nil)))
	expectUser(t, server, c, "second")
}

func TestAssertions(t *testing.T) {
	p, server := startProvider(t)
	forms, failed := make(chan url.Values, 1), false
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if failed = !failed; failed || r.ParseForm() != nil { // every grant needs one retry
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		forms <- r.PostForm
		fmt.Fprintf(w, `{"access_token":%q}`, p.Token("node", nil))
	}))
	defer endpoint.Close()
	const prefix = "sasl.oauthbearer.assertion."
	request := func(lines ...string) url.Values {
		expectUser(t, server, client(t, oauthName, append(lines, providerLogin, tokenURL+endpoint.URL, "sasl.login.retry.backoff.ms=1")...), "node")
		return <-forms
	}

	form := request(prefix+"file="+writeFile(t, "a.b.c\n"), "sasl.oauthbearer.scope=read write")
	if form.Get("client_assertion") != "a.b.c" || form.Get("grant_type") != "client_credentials" || form.Get("scope") != "read write" {
		t.Errorf("got %v", form)
	}

	id := certstest.NewCA(t, "node")
	form = request("sasl.oauthbearer.jwt.retriever.class="+kafkaSecurity+"oauthbearer.JwtBearerJwtRetriever",
		prefix+"algorithm=ES256", prefix+"private.key.file="+writeFile(t, string(id.KeyPEM(t))), prefix+"claim.iss=node", prefix+"claim.jti.include=true",
		prefix+"template.file="+writeFile(t, `{"header":{"kid":"k1"},"payload":{"tenant":"t"}}`))
	signed, err := jose.ParseSignedCompact(form.Get("assertion"), []jose.SignatureAlgorithm{jose.ES256})
	if err != nil {
		t.Fatal(err)
	}
	payload, err := signed.Verify(id.TLS().PrivateKey.(*ecdsa.PrivateKey).Public())
	var got struct {
		Iss, Tenant, Jti string
		Iat, Exp, Nbf    int64
	}
	if err != nil || json.Unmarshal(payload, &got) != nil || got.Iss != "node" || got.Tenant != "t" || got.Jti == "" ||
		got.Exp != got.Iat+300 || got.Nbf != got.Iat-60 || signed.Signatures[0].Protected.KeyID != "k1" || !strings.HasSuffix(form.Get("grant_type"), ":jwt-bearer") {
		t.Errorf("got %s, %v in %v", payload, err, form)
	}
}

func TestUnsecuredTokensAreTheDefaultWithAWarning(t *testing.T) {
	var log bytes.Buffer
	// Kafka ignores the handler without the mechanism's prefix.
	cfg := serverConfig("sasl.enabled.mechanisms=OAUTHBEARER", serverHandlerKey+"="+validatorClass, "oauthbearer."+oauthOptions(`unsecuredValidatorRequiredScope="a b"`))
	cfg.Log = zerolog.New(&log)
	server := serve(t, cfg)
	if !strings.Contains(log.String(), "any client can log in as any user") {
		t.Errorf("no warning in %q", log.String())
	}
	const alice = `unsecuredLoginStringClaim_sub="alice" `
	expectUser(t, server, client(t, oauthName, oauthOptions(alice+`unsecuredLoginListClaim_scope="|b|a" unsecuredLoginExtension_trace=1`)), "alice")
	expectRefusal(t, server, client(t, oauthName, oauthOptions(alice+"unsecuredLoginLifetimeSeconds=0")), "expired")
	expectRefusal(t, server, bearer(oauthtest.New(t, time.Hour).Token("alice", nil)), "the token is signed")
	failure := expectRefusal(t, server, client(t, oauthName, oauthOptions(alice+"unsecuredLoginStringClaim_scope=a")), "required scope")
	if failure.Message != `{"status":"insufficient_scope", "scope":"[a, b]"}` {
		t.Errorf("the client is told %s", failure.Message)
	}
	_, err := NewClient(ClientConfig{Mechanism: oauthName, Get: lookup(oauthOptions(`clientId=a clientSecret=S3cret`))})
	expectError(t, err, loginHandlerKey)
}

func TestKeysThatCannotBeRefreshedAreReported(t *testing.T) {
	p, file := oauthtest.New(t, time.Hour), filepath.Join(t.TempDir(), "keys.json")
	p.Start()
	resp, err := http.Get(p.URL + "/keys")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	keys, _ := io.ReadAll(resp.Body)
	synctest.Test(t, func(t *testing.T) {
		cfg := serverConfig(signedSettings("file://" + file)...)
		cfg.Tasks = new(failure.Board)
		writeKeys := func(content []byte) {
			if err := os.WriteFile(file, content, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		writeKeys(keys)
		serve(t, cfg)
		for stalls, content := range slices.Backward([][]byte{keys, []byte("{")}) {
			writeKeys(content)
			time.Sleep(2 * time.Minute)
			if got := cfg.Tasks.Stalls(); len(got) != stalls {
				t.Errorf("the stalled tasks are %v, want %d", got, stalls)
			}
		}
	})
}
