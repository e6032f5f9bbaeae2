package oauth

import (
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	franz "github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/klamm/klamm/internal/security/sasl/renew"
)

// tokenSource returns the token for one login.
type tokenSource func(context.Context) (string, error)

// client is franz-go's mechanism, and discards a cached token that a server refuses: the
// provider may have withdrawn its signing key.
type client struct {
	sasl.Mechanism
	cache *renew.Cache[string] // nil unless tokens come from an HTTP endpoint
}

// NewClient returns the login that the login callback handler selects.
func NewClient(c Config) (sasl.Mechanism, error) {
	secured := c.securedLogin()
	if err := c.Keys.Err(); err != nil {
		return nil, err
	}
	var (
		source tokenSource
		cache  *renew.Cache[string]
		err    error
	)
	extensionPrefix := "extension_"
	if secured {
		source, cache, err = newProviderLogin(c)
	} else {
		extensionPrefix = "unsecuredLoginExtension_"
		source, err = newUnsecuredLogin(c)
	}
	if err != nil {
		return nil, err
	}
	extensions := map[string]string{}
	for option, value := range c.Options {
		if name, ok := strings.CutPrefix(option, extensionPrefix); ok {
			if name == "auth" || !extensionPattern.MatchString(name+"="+value) {
				return nil, fmt.Errorf("the JAAS option %s is not a valid extension: it needs a name of letters other than auth, and a printable value", option)
			}
			extensions[name] = value
		}
	}
	return &client{cache: cache, Mechanism: franz.Oauth(func(ctx context.Context) (franz.Auth, error) {
		token, err := source(ctx)
		return franz.Auth{Token: token, Extensions: extensions}, err
	})}, c.Keys.Err()
}

// newProviderLogin is Kafka's OAuthBearerLoginCallbackHandler.
func newProviderLogin(c Config) (tokenSource, *renew.Cache[string], error) {
	const (
		byDefault   = kafkaOAuth + "DefaultJwtRetriever"
		credentials = kafkaOAuth + "ClientCredentialsJwtRetriever"
		bearer      = kafkaOAuth + "JwtBearerJwtRetriever"
		file        = kafkaOAuth + "FileJwtRetriever"
	)
	c.Keys.CheckClass(retrieverKey, byDefault, credentials, bearer, file)
	c.Keys.CheckClass(validatorKey, kafkaOAuth+"DefaultJwtValidator", kafkaOAuth+"ClientJwtValidator", kafkaOAuth+"BrokerJwtValidator")
	if err := c.Keys.Err(); err != nil {
		return nil, nil, err
	}
	provider, err := c.endpoint(tokenURLKey)
	if err != nil {
		return nil, nil, err
	}
	retriever, isFile := c.Keys.Text(retrieverKey), provider.client == nil
	if retriever != byDefault && isFile != (retriever == file) {
		return nil, nil, fmt.Errorf("%s is %s, which cannot use %s; remove the key or change %s", retrieverKey, retriever, provider, tokenURLKey)
	}
	if isFile {
		source := func(context.Context) (string, error) { return readToken(tokenURLKey, provider.path) }
		_, err := readToken(tokenURLKey, provider.path)
		return source, nil, err
	}
	g, err := newGrant(c, provider, retriever == bearer)
	if err != nil {
		return nil, nil, err
	}
	cache := renew.New(g.fetch, c.Log)
	return cache.Get, cache, nil
}

// readToken reads the token or assertion in the file that a key names.
func readToken(key, path string) (string, error) {
	data, err := readFile(path)
	if err != nil {
		return "", fmt.Errorf("%s: %w", key, err)
	}
	token := strings.TrimSpace(string(data))
	if !tokenPattern.MatchString(token) {
		return "", fmt.Errorf("%s: %s does not contain a token", key, path)
	}
	return token, nil
}

func (c *client) Authenticate(ctx context.Context, host string) (sasl.Session, []byte, error) {
	inner, message, err := c.Mechanism.Authenticate(ctx, host)
	if err != nil || c.cache == nil {
		return inner, message, err
	}
	return session{inner, c.cache}, message, nil
}

type session struct {
	sasl.Session
	cache *renew.Cache[string]
}

func (s session) Challenge(reply []byte) (bool, []byte, error) {
	if len(reply) > 0 {
		s.cache.Discard()
	}
	return s.Session.Challenge(reply)
}
