package clientfile

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"os"
	"strings"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/dial"
	"github.com/klamm/klamm/internal/security/certs"
	"github.com/klamm/klamm/internal/security/sasl"
	"github.com/klamm/klamm/internal/security/sasl/jaas"
	"github.com/klamm/klamm/protocol/client"
)

// Connection returns the connection settings that the properties describe. It uses
// client.id, security.protocol and the ssl.* and sasl.* keys, and ignores the others.
func (p Properties) Connection(kafkaOpts string) (client.Config, error) {
	settings := map[string]string(p)
	value := func(key, fallback string) string { return cmp.Or(strings.TrimSpace(settings[key]), fallback) }
	cfg := client.Config{ClientID: value("client.id", ""), Dialer: new(dial.Dialer)}
	target := config.Listener{Protocol: strings.ToUpper(value(ProtocolKey, "PLAINTEXT"))}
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
		if strings.EqualFold(value("enable.ssl.certificate.verification", ""), "false") {
			stores.TrustAnyServer()
		}
		cfg.Dialer.TLS = stores.Handshake
		if isRegular(settings["ssl.keystore.location"]) && isRegular(settings["ssl.truststore.location"]) {
			cfg.Dialer.TLS = reloading(stores)
		}
	}
	if !target.UsesSASL() {
		return cfg, nil
	}
	if mechanism := value(MechanismKey, ""); settings["sasl.username"] != "" && settings["sasl.jaas.config"] == "" && (mechanism == "PLAIN" || strings.HasPrefix(mechanism, "SCRAM-")) {
		settings = maps.Clone(settings) // either module serves both mechanisms
		settings["sasl.jaas.config"] = jaas.Format("org.apache.kafka.common.security.scram.ScramLoginModule",
			map[string]string{"username": settings["sasl.username"], "password": settings["sasl.password"]})
	}
	properties := sasl.ParseProperties(kafkaOpts)
	var err error
	cfg.SASL, err = sasl.NewClient(sasl.ClientConfig{
		Mechanism: value(MechanismKey, "GSSAPI"), Get: config.FromMap(settings),
		JAASFile: properties.JAASFile(), Properties: properties, Log: zerolog.Nop(),
	})
	return cfg, err
}

// isRegular is false for the path of a pipe, which can be read only once.
func isRegular(path string) bool {
	info, err := os.Stat(strings.TrimSpace(path))
	return err != nil || info.Mode().IsRegular()
}

// reloading returns a handshake that first reloads the stores, because the console outlives its certificate.
func reloading(stores *certs.Client) func(context.Context, net.Conn, string) (*tls.Conn, error) {
	return func(ctx context.Context, conn net.Conn, host string) (*tls.Conn, error) {
		_, reloadErr := stores.Reload()
		secured, err := stores.Handshake(ctx, conn, host)
		if err != nil && reloadErr != nil {
			err = fmt.Errorf("%w; the changed TLS stores are not in use: %v", err, reloadErr)
		}
		return secured, err
	}
}
