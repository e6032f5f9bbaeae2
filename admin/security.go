package admin

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/dial"
	"github.com/klamm/klamm/internal/security/certs"
	"github.com/klamm/klamm/internal/security/sasl"
	"github.com/klamm/klamm/protocol/client"
)

// connectionConfig returns the connection settings that Kafka's client properties describe. It uses
// client.id, security.protocol and the ssl.* and sasl.* keys, and ignores the others.
func connectionConfig(settings map[string]string, kafkaOpts string) (client.Config, error) {
	value := func(key, fallback string) string { return cmp.Or(strings.TrimSpace(settings[key]), fallback) }
	cfg := client.Config{ClientID: value("client.id", ""), Dialer: new(dial.Dialer)}
	target := config.Listener{Protocol: strings.ToUpper(value("security.protocol", "PLAINTEXT"))}
	switch target.Protocol {
	case "PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL":
	default:
		return cfg, fmt.Errorf("security.protocol is %q; expected PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL", target.Protocol)
	}
	if target.UsesTLS() {
		stores, err := certs.NewClient(config.FromMap(settings))
		if err != nil {
			return cfg, err
		}
		cfg.Dialer.TLS = stores.Handshake
	}
	if !target.UsesSASL() {
		return cfg, nil
	}
	properties := sasl.ParseProperties(kafkaOpts)
	var err error
	cfg.SASL, err = sasl.NewClient(sasl.ClientConfig{
		Mechanism: value("sasl.mechanism", "GSSAPI"), Get: config.FromMap(settings),
		JAASFile: properties.JAASFile(), Properties: properties, Log: zerolog.Nop(),
	})
	return cfg, err
}
