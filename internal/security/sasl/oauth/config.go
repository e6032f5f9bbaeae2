package oauth

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/security/sasl/settings"
)

// Name is the mechanism's name in SaslHandshake.
const Name = "OAUTHBEARER"

const (
	kafkaOAuth = "org.apache.kafka.common.security.oauthbearer."

	serverHandlerKey = "sasl.server.callback.handler.class"
	loginHandlerKey  = "sasl.login.callback.handler.class"
	validatorKey     = "sasl.oauthbearer.jwt.validator.class"
	retrieverKey     = "sasl.oauthbearer.jwt.retriever.class"
	jwksURLKey       = "sasl.oauthbearer.jwks.endpoint.url"
	tokenURLKey      = "sasl.oauthbearer.token.endpoint.url"

	allowedURLsProperty  = "org.apache.kafka.sasl.oauthbearer.allowed.urls"
	allowedFilesProperty = "org.apache.kafka.sasl.oauthbearer.allowed.files"
)

// Config configures either side.
type Config struct {
	Keys *settings.Reader
	// Static reads the same keys without dynamic configs.
	Static *settings.Reader
	// Options are those of the JAAS module. NoModule is the error to report if a module is
	// needed; it is nil if there is one.
	Options  map[string]string
	NoModule error
	// Properties are Java system properties.
	Properties map[string]string
	Log        zerolog.Logger
}

// secured reports whether a handler key selects Kafka's class for signed tokens rather than its
// default. A node reads these keys only with the mechanism's prefix, as Kafka does.
func (c Config) secured(key, secured, unsecured string) bool {
	// Kafka 3 also had the classes in the package oauthbearer.secured.
	c.Keys.CheckClass(key, kafkaOAuth+secured, kafkaOAuth+"secured."+secured, kafkaOAuth+"internals.unsecured."+unsecured)
	class, _ := c.Keys.Own(key)
	return strings.HasSuffix(class, "."+secured)
}

func (c Config) securedLogin() bool {
	return c.secured(loginHandlerKey, "OAuthBearerLoginCallbackHandler", "OAuthBearerUnsecuredLoginCallbackHandler")
}

// checkAllowed fails unless the operator has allowed the address that a key names: by the
// system property if it is set, and otherwise by the static configuration. A client that may
// alter configs must not make the node read other files or call other servers.
func (c Config) checkAllowed(key, property string, spellings ...string) error {
	list, restricted := c.Properties[property]
	if !restricted && c.Static.Text(key) == c.Keys.Text(key) {
		return nil
	}
	for entry := range strings.SplitSeq(list, ",") {
		for _, spelling := range spellings {
			if strings.TrimSpace(entry) == spelling {
				return nil
			}
		}
	}
	return fmt.Errorf("%s is not allowed; add its value to -D%s in KAFKA_OPTS", key, property)
}

// file returns the path that a key names, or "".
func (c Config) file(key string) (string, error) {
	path := c.Keys.Text(key)
	if path == "" {
		return "", nil
	}
	absolute, err := filepath.Abs(path)
	if err != nil {
		return "", fmt.Errorf("%s: %w", key, err)
	}
	return path, c.checkAllowed(key, allowedFilesProperty, path, absolute)
}
