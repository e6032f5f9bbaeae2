package admin

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"strings"

	"github.com/klamm/klamm/internal/base/system"
	"github.com/klamm/klamm/internal/security/clientfile"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

const (
	protocolKey  = "security.protocol"
	mechanismKey = "sasl.mechanism"
)

// ChooseLogin returns the properties with the security.protocol and sasl.mechanism that they lack
// for sasl.username and sasl.password. It finds them by logging in.
//
// It tries TLS first. It goes without TLS only if the listener has none, no ssl.* key is set, and
// the mechanism is not PLAIN. It tries SCRAM-SHA-512, SCRAM-SHA-256 and, only with TLS, PLAIN. For a
// listener that takes no login, it returns SSL or PLAINTEXT.
func ChooseLogin(ctx context.Context, cfg Config) (map[string]string, error) {
	cfg.Timeout = cmp.Or(cfg.Timeout, DefaultTimeout)
	var chosen map[string]string
	err := (&Client{cfg: cfg}).atAnyAddress(ctx, func(ctx context.Context, target dialTarget) (err error) {
		chosen, err = chooseLoginAt(ctx, cfg, target)
		return err
	})
	return chosen, err
}

// CheckLogin logs in on a new connection, because open connections outlast a changed or deleted credential.
// Each call asks another broker, so that one with stale metadata cannot keep confirming the old one.
func (c *Client) CheckLogin(ctx context.Context) error {
	brokers, _ := c.Brokers(ctx) // the last attempt reports the error
	if brokers = unfenced(brokers); len(brokers) > 0 {
		conn, err := c.dial(ctx, brokers[c.loginChecks.Add(1)%uint32(len(brokers))].Address)
		if err == nil {
			conn.Close()
		}
		if err == nil || errors.Is(err, protocol.ErrSASLAuthenticationFailed) {
			return err
		}
	}
	return c.with(ctx, func(context.Context, *client.Conn) error { return nil })
}

var errNoTLS = errors.New("the listener does not use TLS")

func chooseLoginAt(ctx context.Context, cfg Config, target dialTarget) (map[string]string, error) {
	given := strings.ToUpper(strings.TrimSpace(cfg.Properties[protocolKey]))
	chosen, err := chooseMechanism(ctx, cfg, target, cmp.Or(given, "SASL_SSL"))
	if !errors.Is(err, errNoTLS) {
		return chosen, err
	}
	expectsTLS := cfg.Properties[mechanismKey] == "PLAIN" || given != ""
	for key, value := range cfg.Properties {
		expectsTLS = expectsTLS || (strings.HasPrefix(key, "ssl.") && value != "")
	}
	if !expectsTLS {
		return chooseMechanism(ctx, cfg, target, "SASL_PLAINTEXT")
	}
	return nil, fmt.Errorf("%w or is a proxy whose broker is down, so the password was not sent; "+
		"to log in without TLS, pass --security-protocol SASL_PLAINTEXT", err)
}

func chooseMechanism(ctx context.Context, cfg Config, target dialTarget, securityProtocol string) (map[string]string, error) {
	mechanisms, advice := []string{"SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"}, ""
	if given := cfg.Properties[mechanismKey]; given != "" {
		mechanisms = []string{given}
	} else if securityProtocol != "SASL_SSL" {
		mechanisms = mechanisms[:2]
		advice = "; PLAIN would send the password unencrypted, and needs --security-protocol SASL_PLAINTEXT --sasl-mechanism PLAIN"
	}
	properties := make(map[string]string)
	maps.Copy(properties, cfg.Properties)
	var refusal error
	for _, mechanism := range mechanisms {
		properties[protocolKey], properties[mechanismKey] = securityProtocol, mechanism
		switch err := tryLogin(ctx, cfg, properties, target); {
		case err == nil:
			return properties, nil
		case errors.Is(err, protocol.ErrIllegalSASLState) && cfg.Properties[protocolKey] == "":
			properties[protocolKey] = strings.TrimPrefix(securityProtocol, "SASL_")
			return properties, nil
		case errors.Is(err, protocol.ErrUnsupportedSASLMechanism):
			refusal = cmp.Or(refusal, err)
		case errors.Is(err, protocol.ErrSASLAuthenticationFailed): // a user has a credential for each mechanism
			refusal = fmt.Errorf("%w; check the user name and the password", err)
		case client.IsAuthenticationFailure(err) && !errors.Is(err, errNoTLS):
			return nil, finalError{fmt.Errorf("%s: %w; %s", target.address, err, certificateAdvice(err))}
		default:
			return nil, err
		}
	}
	return nil, finalError{fmt.Errorf("%s: %w%s", target.address, refusal, advice)}
}

// certificateAdvice tells an alert of the listener from a certificate that the client does not trust.
func certificateAdvice(err error) string {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" {
		return "the listener refused the connection; if it requires a client certificate, set ssl.certificate.location and ssl.key.location in the profile or --command-config"
	}
	return "--tls-ca names the certificates to trust"
}

func tryLogin(ctx context.Context, cfg Config, properties map[string]string, target dialTarget) error {
	connection, err := clientfile.Properties(properties).Connection(cfg.KafkaOpts)
	if err != nil {
		return finalError{err}
	}
	connection.ClientID = cmp.Or(connection.ClientID, wire.CommandClientID)
	withoutTLS := false
	if handshake := connection.Dialer.TLS; handshake != nil {
		connection.Dialer.TLS = func(ctx context.Context, conn net.Conn, host string) (*tls.Conn, error) {
			secured, err := handshake(ctx, conn, host)
			_, plainText := errors.AsType[tls.RecordHeaderError](err)
			withoutTLS = plainText || errors.Is(err, io.EOF) || errors.Is(err, system.ErrConnectionReset)
			return secured, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, target.timeout)
	defer cancel()
	conn, err := client.Dial(ctx, target.address, connection)
	if withoutTLS {
		return errNoTLS
	}
	if err == nil {
		conn.Close()
	}
	return err
}
