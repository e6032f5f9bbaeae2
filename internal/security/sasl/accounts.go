package sasl

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"math/big"
	"strings"
	"time"

	"github.com/klamm/klamm/auth/scram"
	"github.com/klamm/klamm/internal/base/login"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
)

// account is what a SCRAM exchange checks a client against.
type account struct {
	identity             login.Identity
	salt                 []byte
	iterations           int
	storedKey, serverKey []byte
	// password replaces the keys for a delegation token. Deriving them is expensive, so it
	// waits for the client's proof.
	password string
	// refusal is set for a decoy. The exchange reports it only after the proof.
	refusal error
}

// accounts finds the SCRAM users and delegation tokens of one hash function.
type accounts struct {
	hash        scram.Mechanism
	image       func() *metadata.Image
	bootstrap   *metadata.Image
	tokenSecret string
	decoyKey    string
}

func newAccounts(hash scram.Mechanism, cfg ServerConfig) accounts {
	delta := metadata.NewDelta(metadata.Empty())
	for _, rec := range cfg.Bootstrap {
		if _, ok := rec.(*record.UserScramCredential); !ok {
			continue
		}
		if err := delta.Replay(rec); err != nil {
			cfg.Log.Warn().Err(err).Msg("ignoring an invalid SCRAM credential among the bootstrap records")
		}
	}
	return accounts{
		hash: hash, image: cfg.Image, bootstrap: delta.Apply(-1, 0, -1),
		tokenSecret: cfg.TokenSecret, decoyKey: cmp.Or(cfg.ClusterID, rand.Text()),
	}
}

// current returns the node's image once it has metadata.version, which a cluster writes
// together with the bootstrap credentials.
func (a accounts) current() *metadata.Image {
	if img := a.image(); img != nil {
		if _, loaded := img.Feature(feature.MetadataVersion); loaded {
			return img
		}
	}
	return a.bootstrap
}

func (a accounts) user(name string) account {
	img := a.current()
	decoy := a.decoy(img, name) // for known users too, so that both take as long
	credential, ok := img.ScramCredential(name, int8(a.hash))
	switch {
	case !ok && img == a.bootstrap:
		decoy.refusal = errors.New("unknown user: the metadata is not loaded yet, so only the users of format --add-scram can log in")
		return decoy
	case !ok:
		decoy.refusal = fmt.Errorf("%w, or no credential for this mechanism", errUnknownUser)
		return decoy
	case credential.Iterations < scram.MinIterations:
		decoy.refusal = fmt.Errorf("the credential has %d iterations, fewer than the minimum of %d", credential.Iterations, scram.MinIterations)
		return decoy
	}
	return account{
		identity: login.Identity{Principal: login.User(name)},
		salt:     credential.Salt, iterations: int(credential.Iterations),
		storedKey: credential.StoredKey, serverKey: credential.ServerKey,
	}
}

// decoy invents the salt and iterations of a user that does not exist. They imitate the
// cluster's first credential. The salt derives from the cluster id, so that it is the same on
// every node and after a restart, as a real user's is. It must not derive from a credential:
// that would let anybody test guesses of the password offline.
func (a accounts) decoy(img *metadata.Image, name string) account {
	model := &record.UserScramCredential{Salt: make([]byte, 16), Iterations: scram.MinIterations}
	for model = range img.ScramCredentials() {
		break
	}
	salt := scram.SHA512.Sign([]byte(a.decoyKey), fmt.Sprintf("decoy salt %d %s", a.hash, name))
	if len(bytes.Trim(model.Salt, "0123456789abcdefghijklmnopqrstuvwxyz")) == 0 {
		// Kafka's tools write 130 random bits in base 36.
		number := new(big.Int).SetBytes(salt[:17])
		salt = number.Rsh(number, 6).Append(nil, 36)
	} else {
		salt = salt[:min(len(salt), len(model.Salt))]
	}
	return account{salt: salt, iterations: int(model.Iterations)}
}

func (a accounts) token(id string) account {
	found := account{salt: []byte(rand.Text()), iterations: scram.MinIterations}
	token, ok := a.current().DelegationToken(id)
	switch {
	case a.tokenSecret == "":
		found.refusal = errors.New("delegation tokens are disabled: delegation.token.secret.key is not set")
	case !ok:
		found.refusal = errors.New("unknown delegation token")
	default:
		_, owner, _ := strings.Cut(token.Owner, ":")
		found.password = base64.StdEncoding.EncodeToString(login.TokenHMAC(a.tokenSecret, id))
		found.identity = login.Identity{Principal: login.User(owner), Token: true, Expires: time.UnixMilli(token.ExpirationTimestampMs)}
	}
	return found
}
