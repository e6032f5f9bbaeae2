package sasl

import (
	"crypto/subtle"
	"encoding/base64"
	"regexp"
	"strings"
	"testing"
	"time"

	xdg "github.com/xdg-go/scram"

	"github.com/klamm/klamm/auth/scram"
	"github.com/klamm/klamm/internal/base/login"
	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
)

const kafkaSalt = "1x3ab9kq0z7m5n2p8r4t6v1w3"

func credential(t testing.TB, user, password string, hash scram.Mechanism) *record.UserScramCredential {
	salted, err := hash.SaltedPassword(password, []byte(kafkaSalt), 4100)
	if err != nil {
		t.Fatal(err)
	}
	stored, server := hash.Keys(salted)
	return &record.UserScramCredential{Name: user, Mechanism: int8(hash), Salt: []byte(kafkaSalt), StoredKey: stored, ServerKey: server, Iterations: 4100}
}

func image(t *testing.T, records ...record.Record) *metadata.Image {
	delta := imagetest.Delta(t, metadata.Empty(), append([]record.Record{&record.FeatureLevel{Name: feature.MetadataVersion, Level: int16(feature.Latest)}}, records...)...)
	return delta.Apply(10, 1, 0)
}

func scramConfig(t *testing.T, mechanism string, records ...record.Record) ServerConfig {
	cfg, img := serverConfig("sasl.enabled.mechanisms="+mechanism), image(t, records...)
	cfg.Image, cfg.ClusterID = func() *metadata.Image { return img }, "cluster"
	return cfg
}

func step(t *testing.T, exchange login.Exchange, message string) string {
	t.Helper()
	reply, _, err := exchange.Step(t.Context(), []byte(message))
	if err != nil {
		t.Fatal(err)
	}
	return string(reply)
}

func TestScramWithAnIndependentClient(t *testing.T) {
	const user = "a,b=c"
	for name, hash := range map[string]xdg.HashGeneratorFcn{scram256Name: xdg.SHA256, scram512Name: xdg.SHA512} {
		server := serve(t, scramConfig(t, name, credential(t, user, "S3cret", scram.SHA256), credential(t, user, "S3cret", scram.SHA512)))
		other, err := hash.NewClient(user, "S3cret", user)
		if err != nil {
			t.Fatal(err)
		}
		conversation, exchange, reply := other.NewConversation(), server.Start(), ""
		for {
			message, err := conversation.Step(reply)
			if err != nil {
				t.Fatal(err)
			}
			if conversation.Done() {
				break
			}
			reply = step(t, exchange, message)
		}
		if !conversation.Valid() {
			t.Errorf("%s: the client does not accept the server's signature", name)
		}
		if id := expectUser(t, server, passwordClient(t, name, user, "S3cret"), user); id.Token || !id.Expires.IsZero() {
			t.Errorf("got %+v", id)
		}
	}
}

func TestScramFinalMessage(t *testing.T) {
	c := credential(t, "alice", "S3cret", scram.SHA256)
	server := serve(t, scramConfig(t, scram256Name, c))
	salted, err := scram.SHA256.SaltedPassword("S3cret", c.Salt, int(c.Iterations))
	if err != nil {
		t.Fatal(err)
	}
	// Each message has a correct proof. NONCE stands for the combined nonce.
	for final, want := range map[string]string{
		"c=biws,r=NONCE": "", "c=biws,r=NONCE,x=extension": "",
		"c=biws,r=abcNONCE": "", // librdkafka before 2.6.1
		"c=biws,r=xNONCE":   "wrong nonce", "c=biws,r=abcabcNONCE": "wrong nonce", "c=biws,r=abc": "wrong nonce",
		"c=eSws,r=NONCE": "channel binding", "r=NONCE,c=biws": "malformed",
	} {
		exchange := server.Start()
		challenge := step(t, exchange, "n,,n=alice,r=abc")
		final = strings.Replace(final, "NONCE", challenge[2:strings.Index(challenge, ",")], 1)
		proof := scram.SHA256.Sign(c.StoredKey, "n=alice,r=abc,"+challenge+","+final)
		subtle.XORBytes(proof, proof, scram.SHA256.Sign(salted, "Client Key"))
		message := []byte(final + ",p=" + base64.StdEncoding.EncodeToString(proof))
		_, id, err := exchange.Step(t.Context(), message)
		if want != "" {
			expectError(t, err, want)
		} else if id == nil {
			t.Errorf("%s: %v", final, err)
		}
		_, _, err = exchange.Step(t.Context(), message)
		expectError(t, err, "after the end")
	}
}

func TestScramFirstMessage(t *testing.T) {
	server := serve(t, scramConfig(t, scram256Name))
	for message, want := range map[string]string{
		"": "malformed", "n,,n=,r=a": "malformed", "n,,n=a=b,r=a": "malformed", "n,,m=x,n=a,r=a": "malformed", "n,,n=a,r=": "malformed",
		"p=tls-unique,,n=a,r=a": "channel binding", "n,a=admin,n=a,r=a": "authorization id",
		"n,,n=a,r=" + strings.Repeat("a", maxScramBytes): "limit",
	} {
		_, _, err := server.Start().Step(t.Context(), []byte(message))
		expectError(t, err, want)
	}
}

func TestScramDoesNotRevealWhichUsersExist(t *testing.T) {
	cfg := scramConfig(t, scram256Name, credential(t, "alice", "S3cret", scram.SHA256), credential(t, "bob", "S3cret", scram.SHA512))
	server, otherNode := serve(t, cfg), serve(t, cfg)
	parameters := func(server login.Mechanism, user string) []string {
		return strings.Split(step(t, server.Start(), "n,,n="+user+",r=abc"), ",")[1:]
	}
	decoy := parameters(server, "nobody")
	salt, _ := base64.StdEncoding.DecodeString(decoy[0][2:])
	if !regexp.MustCompile(`^[0-9a-z]{23,26}$`).Match(salt) || decoy[1] != "i=4100" {
		t.Errorf("the decoy %q, %s does not look like a credential", salt, decoy[1])
	}
	if decoy[0] != parameters(otherNode, "nobody")[0] || decoy[0] == parameters(server, "somebody")[0] {
		t.Error("a decoy salt must depend on the user, but not on the node")
	}
	wrong := expectRefusal(t, server, passwordClient(t, scram256Name, "alice", "wrong"), "wrong password")
	for _, user := range []string{"nobody", "bob"} {
		if unknown := expectRefusal(t, server, passwordClient(t, scram256Name, user, "S3cret"), "unknown user"); unknown.Message != wrong.Message {
			t.Errorf("%q differs from %q", unknown.Message, wrong.Message)
		}
	}
}

func TestBootstrapUsersCountUntilTheMetadataIsLoaded(t *testing.T) {
	var img *metadata.Image
	cfg := scramConfig(t, scram512Name)
	cfg.Bootstrap, cfg.Image = []record.Record{credential(t, "admin", "S3cret", scram.SHA512)}, func() *metadata.Image { return img }
	server, admin := serve(t, cfg), passwordClient(t, scram512Name, "admin", "S3cret")
	expectUser(t, server, admin, "admin")
	img = metadata.Empty()
	expectUser(t, server, admin, "admin")
	img = image(t)
	expectRefusal(t, server, admin, "unknown user")
}

func TestDelegationTokens(t *testing.T) {
	expires := time.Now().Add(time.Hour).Truncate(time.Millisecond)
	cfg := scramConfig(t, scram512Name, credential(t, "bob", "S3cret", scram.SHA512),
		&record.DelegationToken{TokenID: "live", Owner: "User:alice", Requester: "User:admin", ExpirationTimestampMs: expires.UnixMilli()},
		&record.DelegationToken{TokenID: "old", Owner: "User:alice", ExpirationTimestampMs: 1})
	password := func(secret, id string) string { return base64.StdEncoding.EncodeToString(login.TokenHMAC(secret, id)) }
	expectRefusal(t, serve(t, cfg), passwordClient(t, scram512Name, "live", password("", "live"), "tokenauth=true"), "tokens are disabled")

	cfg.TokenSecret = "key"
	server := serve(t, cfg)
	id := expectUser(t, server, passwordClient(t, scram512Name, "live", password("key", "live"), "tokenauth=true"), "alice")
	if !id.Token || !id.Expires.Equal(expires) {
		t.Errorf("got %+v", id)
	}
	expectRefusal(t, server, passwordClient(t, scram512Name, "live", password("key", "live")), "unknown user")
	expectRefusal(t, server, passwordClient(t, scram512Name, "live", password("other", "live"), "tokenauth=true"), "wrong password")
	expectRefusal(t, server, passwordClient(t, scram512Name, "old", password("key", "old"), "tokenauth=true"), "expired")
	expectRefusal(t, server, passwordClient(t, scram512Name, "gone", password("key", "gone"), "tokenauth=true"), "unknown delegation token")
	expectRefusal(t, server, passwordClient(t, scram512Name, "bob", "S3cret", "tokenauth=true"), "unknown delegation token")
}
