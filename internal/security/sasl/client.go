package sasl

import (
	"fmt"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/security/sasl/kerberos"
	"github.com/klamm/klamm/internal/security/sasl/oauth"
)

// ClientConfig configures the login of outgoing connections.
type ClientConfig struct {
	// Mechanism is the mechanism's name, such as SCRAM-SHA-256.
	Mechanism string
	// Listener is the listener whose JAAS configuration holds a node's credentials. It is
	// empty for a command-line client, which uses sasl.jaas.config or the KafkaClient section.
	Listener string
	// Get, Static, JAASFile and Properties are as in ServerConfig.
	Get        config.Lookup
	Static     config.Lookup
	JAASFile   string
	Properties Properties
	Log        zerolog.Logger
}

// NewClient returns the client's side of a mechanism. It reads files, but does not use the
// network. The mechanism caches tokens and tickets, so connections should share it.
func NewClient(cfg ClientConfig) (sasl.Mechanism, error) {
	mechanism, err := newClient(cfg)
	if err != nil {
		return nil, fmt.Errorf("login with %s: %w", cfg.Mechanism, err)
	}
	return mechanism, nil
}

func newClient(cfg ClientConfig) (sasl.Mechanism, error) {
	c, err := loadContext(cfg)
	if err != nil {
		return nil, err
	}
	switch cfg.Mechanism {
	case oauthName:
		return oauth.NewClient(c.oauthConfig())
	case gssapiName:
		krb5, err := c.kerberosConfig()
		if err != nil {
			return nil, err
		}
		return kerberos.NewClient(krb5)
	}
	return newPasswordClient(c)
}

// UserLogin is a result of NewClient that logs in with a password.
type UserLogin struct {
	sasl.Mechanism
	// User is the username, or the ID of a delegation token.
	User string
}

// newPasswordClient uses the first PLAIN or SCRAM module with a username. Kafka does so too,
// whichever of the two mechanisms logs in.
func newPasswordClient(c *loginContext) (sasl.Mechanism, error) {
	for _, module := range c.modules {
		user, password := module.Options["username"], module.Options["password"]
		if (module.Class != plainModule && module.Class != scramModule) || user == "" || password == "" {
			continue
		}
		credential := scram.Auth{User: user, Pass: password, IsToken: module.Bool("tokenauth")}
		switch c.Mechanism {
		case scram256Name:
			return UserLogin{credential.AsSha256Mechanism(), user}, nil
		case scram512Name:
			return UserLogin{credential.AsSha512Mechanism(), user}, nil
		}
		return UserLogin{plain.Auth{User: user, Pass: password}.AsMechanism(), user}, nil
	}
	return nil, c.missing(moduleOf[c.Mechanism] + " with a username and a password")
}
