//go:build integration

package security

import (
	"context"
	"crypto/tls"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/internal/base/dial"
	"github.com/klamm/klamm/internal/security/certs/certstest"
	"github.com/klamm/klamm/protocol"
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

// alter sets the dynamic configs KEY=VALUE of a broker, and deletes those given as KEY.
func alter(w *harness.World, broker int32, configs ...string) error {
	w.T.Helper()
	resource := kmsg.NewIncrementalAlterConfigsRequestResource()
	resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(broker))
	for _, text := range configs {
		op := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		name, value, set := strings.Cut(text, "=")
		if op.Name, op.Value = name, &value; !set {
			op.Op, op.Value = kmsg.IncrementalAlterConfigOpDelete, nil
		}
		resource.Configs = append(resource.Configs, op)
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = append(req.Resources, resource)
	result := harness.AskAt[*kmsg.IncrementalAlterConfigsResponse](w, broker, req).Resources[0]
	switch {
	case result.ErrorCode == 0:
		return nil
	case result.ErrorMessage == nil:
		return protocol.Error(result.ErrorCode)
	}
	return protocol.Errorf(protocol.Error(result.ErrorCode), "%s", *result.ErrorMessage)
}

// load writes numbered records with acks=all until it is stopped.
type load struct {
	cancel context.CancelFunc
	done   sync.WaitGroup

	mu      sync.Mutex
	acked   []string
	longest time.Duration
}

func startLoad(w *harness.World, topic string, opts ...kgo.Opt) *load {
	producer := w.NewClient(append(opts, kgo.ProducerLinger(0), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }))...)
	ctx, cancel := context.WithCancel(w.Within())
	l, patience := &load{cancel: cancel}, w.Within()
	l.done.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			start, value := time.Now(), strconv.Itoa(i)
			if err := producer.ProduceSync(patience, &kgo.Record{Topic: topic, Key: []byte(value), Value: []byte(value)}).FirstErr(); err != nil {
				w.T.Errorf("produce: %v", err)
				return
			}
			l.mu.Lock()
			l.acked, l.longest = append(l.acked, value), max(l.longest, time.Since(start))
			l.mu.Unlock()
			time.Sleep(5 * time.Millisecond)
		}
	})
	w.T.Cleanup(func() { l.stop() })
	l.awaitProgress(w)
	return l
}

// awaitProgress waits for more records, and returns the longest wait for one since the last call.
func (l *load) awaitProgress(w *harness.World) (longest time.Duration) {
	w.T.Helper()
	target := -1
	w.Await("more acknowledged records", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		if target < 0 {
			target = len(l.acked) + 20
		}
		longest, l.longest = max(longest, l.longest), 0
		return len(l.acked) >= target || w.T.Failed()
	})
	return longest
}

func (l *load) stop() (acked []string) {
	l.cancel()
	l.done.Wait()
	return l.acked
}

func mustContain(t *testing.T, text string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing from:\n%s", want, text)
		}
	}
}
