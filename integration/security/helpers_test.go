//go:build integration

package security

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/internal/base/dial"
	"github.com/klamm/klamm/internal/security/certs/certstest"
	"github.com/klamm/klamm/protocol/client"
)

// clientConfig connects with TLS and a login, either of which may be nil.
func clientConfig(config *tls.Config, login sasl.Mechanism) client.Config {
	cfg := client.Config{SASL: login, Dialer: new(dial.Dialer)}
	if config != nil {
		cfg.Dialer.TLS = func(ctx context.Context, conn net.Conn, _ string) (*tls.Conn, error) {
			secured := tls.Client(conn, config)
			return secured, secured.HandshakeContext(ctx)
		}
	}
	return cfg
}

func as(s *harness.Security, user string) client.Config {
	return clientConfig(s.TLS(user), s.Login(user, harness.Password(user)))
}

// ask sends one request on a new connection.
func ask[R kmsg.Response](w *harness.World, address string, cfg client.Config, req kmsg.Request) (resp R, err error) {
	conn, err := client.Dial(w.Within(), address, cfg)
	if err != nil {
		return resp, err
	}
	defer conn.Close()
	answer, err := conn.Request(w.Within(), req)
	if err != nil {
		return resp, err
	}
	return answer.(R), nil
}

// serves reports whether a listener presents the identity's certificate.
func serves(s *harness.Security, address string, id *certstest.Identity) bool {
	conn, err := tls.Dial("tcp", address, s.TLS("admin"))
	if err != nil {
		return false
	}
	defer conn.Close()
	return conn.ConnectionState().PeerCertificates[0].Equal(id.Cert)
}

// startLoad starts a producer that notices a new leader quickly, and waits for its first records.
func startLoad(w *harness.World, topic string, opts ...kgo.Opt) *clustertest.Load {
	w.T.Helper()
	l := clustertest.StartLoad(w, topic, clustertest.LoadConfig{Sync: true, Pause: 5 * time.Millisecond, Options: append(opts,
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerLinger(0), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }))})
	l.AwaitMore(20)
	return l
}

// alter changes the dynamic configs of a broker.
func alter(w *harness.World, broker int32, changes ...string) error {
	w.T.Helper()
	return clustertest.TryConfigure(w, kmsg.ConfigResourceTypeBroker, fmt.Sprint(broker), changes...)
}
