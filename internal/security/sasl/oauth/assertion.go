package oauth

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/klamm/klamm/internal/security/certs"
)

const (
	assertionPrefix  = "sasl.oauthbearer.assertion."
	assertionFileKey = assertionPrefix + "file"
	privateKeyKey    = assertionPrefix + "private.key.file"
	templateKey      = assertionPrefix + "template.file"
)

// newAssertion returns a function that reads or signs an assertion. It reads its files at
// every call, so that they can be replaced, and is tried once to report errors at the start.
func newAssertion(c Config) (func() (string, error), error) {
	path, err := c.file(assertionFileKey)
	if err != nil {
		return nil, err
	}
	assertion := func() (string, error) { return readToken(assertionFileKey, path) }
	if path == "" {
		s, err := newSigner(c)
		if err != nil {
			return nil, err
		}
		assertion = s.sign
	}
	_, err = assertion()
	return assertion, err
}

// signer makes the assertions of KIP-1139.
type signer struct {
	algorithm           jose.SignatureAlgorithm
	keyFile, passphrase string
	templateFile        string // may be empty
	fixed               claims
	lifetime, backdate  time.Duration
	withID              bool
}

func newSigner(c Config) (s *signer, err error) {
	s = &signer{
		algorithm:  jose.SignatureAlgorithm(strings.ToUpper(c.Keys.Text(assertionPrefix + "algorithm"))),
		passphrase: c.Keys.Text(assertionPrefix + "private.key.passphrase"),
		fixed:      claims{},
		lifetime:   c.Keys.Duration(assertionPrefix+"claim.exp.seconds", time.Second),
		backdate:   c.Keys.Duration(assertionPrefix+"claim.nbf.seconds", time.Second),
		withID:     c.Keys.Bool(assertionPrefix + "claim.jti.include"),
	}
	for _, name := range []string{"aud", "iss", "sub"} {
		if value := c.Keys.Text(assertionPrefix + "claim." + name); value != "" {
			s.fixed[name] = value
		}
	}
	if s.keyFile, err = c.file(privateKeyKey); err != nil {
		return nil, err
	}
	if s.keyFile == "" {
		return nil, fmt.Errorf("the token endpoint needs an assertion; set %s or %s", assertionFileKey, privateKeyKey)
	}
	if s.templateFile, err = c.file(templateKey); err != nil {
		return nil, err
	}
	return s, c.Keys.Err()
}

func (s *signer) sign() (string, error) {
	var template struct{ Header, Payload claims }
	if s.templateFile != "" {
		data, err := readFile(s.templateFile)
		if err == nil {
			err = json.Unmarshal(data, &template)
		}
		if err != nil {
			return "", fmt.Errorf("%s: %w", templateKey, err)
		}
	}
	all, now := maps.Clone(s.fixed), time.Now()
	maps.Copy(all, template.Payload)
	all["iat"], all["exp"], all["nbf"] = now.Unix(), now.Add(s.lifetime).Unix(), now.Add(-s.backdate).Unix()
	if s.withID {
		all["jti"] = rand.Text()
	}
	payload, err := json.Marshal(all)
	if err != nil {
		return "", fmt.Errorf("%s: %w", templateKey, err)
	}
	options := &jose.SignerOptions{}
	for name, value := range template.Header {
		if name != "alg" {
			options.WithHeader(jose.HeaderKey(name), value)
		}
	}
	token, err := s.signPayload(payload, options.WithType("JWT"))
	if err != nil {
		return "", fmt.Errorf("%s: sign with %s and %s: %w", privateKeyKey, s.keyFile, s.algorithm, err)
	}
	return token, nil
}

func (s *signer) signPayload(payload []byte, options *jose.SignerOptions) (string, error) {
	data, err := readFile(s.keyFile)
	if err != nil {
		return "", err
	}
	key, err := certs.ParsePrivateKey(data, s.passphrase)
	if err != nil {
		return "", err
	}
	with, err := jose.NewSigner(jose.SigningKey{Algorithm: s.algorithm, Key: key}, options)
	if err != nil {
		return "", err
	}
	signed, err := with.Sign(payload)
	if err != nil {
		return "", err
	}
	return signed.CompactSerialize()
}
