package sasl

import (
	"errors"
	"fmt"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/sasl/settings"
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
	if err := checkMechanism(cfg.Mechanism); err != nil {
		return nil, err
	}
	mechanism, err := newClient(cfg)
	if err != nil {
		return nil, fmt.Errorf("login with %s: %w", cfg.Mechanism, err)
	}
	return mechanism, nil
}

func newClient(cfg ClientConfig) (sasl.Mechanism, error) {
	keys := settings.New(cfg.Get, cfg.Listener, cfg.Mechanism)
	c, err := loadContext(keys, cfg.Listener, cfg.Mechanism, cfg.JAASFile, cfg.Properties)
	if err != nil {
		return nil, err
	}
	if err := c.checkLoginClasses(); err != nil {
		return nil, err
	}
	switch cfg.Mechanism {
	case oauthName, gssapiName:
		return nil, errors.New("klamm does not support the mechanism")
	}
	return newPasswordClient(c)
}

// newPasswordClient uses the first PLAIN or SCRAM module with a username. Kafka does so too,
// whichever of the two mechanisms logs in.
func newPasswordClient(c *loginContext) (sasl.Mechanism, error) {
	for _, module := range c.modules {
		user, password := module.Options["username"], module.Options["password"]
		if module.Class != plainModule && module.Class != scramModule || user == "" || password == "" {
			continue
		}
		credential := scram.Auth{User: user, Pass: password, IsToken: module.Bool("tokenauth")}
		switch c.mechanism {
		case scram256Name:
			return credential.AsSha256Mechanism(), nil
		case scram512Name:
			return credential.AsSha512Mechanism(), nil
		}
		return plain.Auth{User: user, Pass: password}.AsMechanism(), nil
	}
	return nil, c.missing(moduleOf[c.mechanism] + " with a username and a password")
}
