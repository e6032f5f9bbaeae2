package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/security/clientfile"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// DefaultTimeout is the default of Config.Timeout.
const DefaultTimeout = 30 * time.Second

// maxResponseBytes is the largest response of a klamm broker. The Metadata response for all topics
// passes franz-go's default of 100 MiB at about two million partitions.
const maxResponseBytes = 512 << 20

// Config names a cluster and says how to connect to it.
type Config struct {
	// Servers are HOST:PORT addresses of brokers, and Controllers of controllers. Exactly one
	// of them is set. Controllers serve only the operations on the quorum, the metadata log and configs.
	Servers, Controllers []string
	// Properties are Kafka's client properties. Those in use are client.id,
	// security.protocol, ssl.* and sasl.*, and librdkafka's sasl.username, sasl.password and
	// enable.ssl.certificate.verification.
	Properties map[string]string
	// PropertiesFlag, if set, is the flag whose file alone has given the addresses and the properties. The advice
	// in errors then names it instead of --command-config and the flags for a login.
	PropertiesFlag string
	// KafkaOpts holds Java system properties for JAAS and Kerberos, as KAFKA_OPTS does.
	KafkaOpts string
	// Timeout bounds one operation with its retries.
	Timeout time.Duration
	// Wait makes the client retry a cluster that has never responded. Otherwise a wrong
	// address fails at once.
	Wait bool
	// OnDelay, if set, is called at most once, with the reason why an operation is still waiting.
	OnDelay func(reason error)
	// ReadLimit, if set, bounds the memory for reading records, whatever a topic holds. A record that
	// decompresses to more bytes arrives with Record.Truncated, and a Search stops when it has found
	// twice as many.
	ReadLimit int
}

// Client operates a klamm or Kafka cluster. It is safe for concurrent use.
type Client struct {
	cfg        Config
	connection client.Config
	kgo        *kgo.Client // nil if the client was given controllers
	adm        *kadm.Client

	reached  atomic.Bool // a bootstrap address has served a request
	notified atomic.Bool
	// seed is the address that responded last, and kgo's only seed: kgo returns to each of its
	// seeds in turn, even to a frozen one. It is nil before that, and after an operation has
	// failed to reach a broker.
	seed atomic.Pointer[string]
	// advertised are the addresses of the brokers that were running when connect last asked.
	advertised atomic.Pointer[[]string]
	// source is the broker that has listed brokers or partitions last.
	source atomic.Pointer[kmsg.Requestor]
	// fencings counts the new connections that have ended because their broker was fenced.
	fencings atomic.Int64
	silences silences
	// handshakeTime is how long the latest successful dial has taken, as a time.Duration.
	handshakeTime atomic.Int64
	// loginChecks counts the calls of CheckLogin.
	loginChecks atomic.Uint32
	// progress is for ReadProgress.
	progress atomic.Pointer[readProgress]
}

// New returns a client. It reads the files that the properties name, but does not connect.
func New(cfg Config) (*Client, error) {
	if (len(cfg.Servers) == 0) == (len(cfg.Controllers) == 0) {
		return nil, errors.New("expected the addresses of either brokers or controllers")
	}
	cfg.Timeout = cmp.Or(cfg.Timeout, DefaultTimeout)
	connection, err := clientfile.Properties(cfg.Properties).Connection(cfg.KafkaOpts)
	if err != nil {
		return nil, err
	}
	connection.ClientID = cmp.Or(connection.ClientID, wire.CommandClientID)
	connection.MaxFrame = maxResponseBytes
	c := &Client{cfg: cfg, connection: connection}
	if len(cfg.Servers) == 0 {
		return c, nil
	}
	// Operations read their own changes, so kadm must not serve them from its metadata cache.
	if c.kgo, err = c.newKgo(kgo.MetadataMinAge(10 * time.Millisecond)); err != nil {
		return nil, err
	}
	c.adm = kadm.NewClient(c.kgo)
	c.adm.SetTimeoutMillis(timeoutMs(cfg.Timeout))
	return c, nil
}

// Close closes the client's connections.
func (c *Client) Close() {
	if c.kgo != nil {
		c.kgo.Close()
	}
}

// newKgo returns a franz-go client with this client's addresses, TLS and SASL.
func (c *Client) newKgo(more ...kgo.Opt) (*kgo.Client, error) {
	seeds := c.cfg.Servers
	if seed := c.seed.Load(); seed != nil {
		seeds = []string{*seed}
	}
	opts := []kgo.Opt{
		kgo.SeedBrokers(seeds...), kgo.ClientID(c.connection.ClientID), kgo.DisableClientMetrics(),
		kgo.RetryTimeout(c.cfg.Timeout), kgo.Dialer(c.dialBroker), kgo.WithHooks(&seedRotation{c: c}, &fencedBrokerRemoval{}),
		kgo.BrokerMaxReadBytes(maxResponseBytes),
		// connect has checked TLS and SASL, so an early EOF comes from a proxy whose broker is down.
		kgo.AlwaysRetryEOF(),
	}
	if c.connection.SASL != nil {
		opts = append(opts, kgo.SASL(c.connection.SASL))
	}
	return kgo.NewClient(append(opts, more...)...)
}

var errNeedsBroker = errors.New("this operation needs a broker; use --bootstrap-server")

// connect checks that a bootstrap address is a broker that accepts the login.
// franz-go would retry such mistakes until the timeout, and then report only the last error.
func (c *Client) connect(ctx context.Context) error {
	if c.kgo == nil {
		return errNeedsBroker
	}
	if c.seed.Load() != nil {
		return nil
	}
	return c.with(ctx, func(ctx context.Context, conn *client.Conn) error {
		resp, err := metadataRequestWithoutTopics().RequestWith(ctx, conn)
		if err != nil {
			return err
		}
		var addresses []string
		for _, b := range resp.Brokers {
			addresses = append(addresses, protocol.JoinAddress(b.Host, b.Port))
		}
		c.advertised.Store(&addresses)
		return nil
	})
}

// call runs an operation that uses franz-go, within the timeout.
func call[T any](ctx context.Context, c *Client, do func(context.Context) (T, error)) (result T, err error) {
	err = c.run(ctx, func(ctx context.Context) (err error) {
		result, err = do(ctx)
		return err
	})
	return result, err
}

// run is call for an operation without a result.
func (c *Client) run(ctx context.Context, do func(context.Context) error) error {
	if err := c.connect(ctx); err != nil {
		return err
	}
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	err := convert(do(ctx), "")
	if _, unreachable := errors.AsType[*net.OpError](err); unreachable || errors.Is(err, context.DeadlineExceeded) {
		c.seed.Store(nil)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		// The wait for one broker may end before the operation's timeout.
		waited := min(time.Since(began).Round(time.Millisecond), c.cfg.Timeout)
		err = withLimit(err, waited, "; check the cluster with klamm cluster health")
	}
	if _, isNamed := errors.AsType[fencedBrokerError](err); isNamed || !isNoResponse(err) {
		return err
	}
	return c.explainBySilence(err, began)
}

// repeat makes a check until it is done or the limit has passed, and returns its last result.
func repeat[T any](ctx context.Context, limit time.Duration, check func() (T, error), done func(T, error) bool) (T, error) {
	for deadline := time.Now().Add(limit); ; {
		result, err := check()
		if done(result, err) || !time.Now().Before(deadline) {
			return result, err
		}
		if !wait.Sleep(ctx, progressInterval) {
			return result, ctx.Err()
		}
	}
}

// waitLimit is the cause of a context that has ended with the limit of a wait, and not with Config.Timeout.
type waitLimit time.Duration

func (l waitLimit) Error() string { return fmt.Sprintf("the wait of %v has ended", time.Duration(l)) }
func (waitLimit) Unwrap() error   { return context.DeadlineExceeded }

// awaitWithin is like repeat, but the limit also ends a check that is in progress. The result of such a check
// is never returned, because it would report healthy brokers as silent. A limit of 0 allows one whole check.
func awaitWithin[T any](
	ctx context.Context, c *Client, limit time.Duration, check func(context.Context) (T, error), done func(T, error) bool,
) (T, error) {
	if limit <= 0 {
		return check(ctx)
	}
	began := time.Now()
	deadline := began.Add(limit)
	limited, cancel := context.WithDeadlineCause(ctx, deadline, waitLimit(limit))
	defer cancel()
	result, err := check(limited)
	if err == nil && !time.Now().Before(deadline) {
		var none T
		return none, c.explainBySilence(fmt.Errorf("the first check has not finished within the wait of %v", limit), began)
	}
	for !done(result, err) {
		if !wait.Sleep(limited, progressInterval) {
			return result, cmp.Or(ctx.Err(), err)
		}
		next, nextErr := check(limited)
		if time.Now().Before(deadline) {
			result, err = next, nextErr
		}
	}
	return result, err
}

// noticeDelay is how long an operation waits before OnDelay is called.
const noticeDelay = 2 * time.Second

func (c *Client) notify(reason error) {
	if c.cfg.OnDelay != nil && !c.notified.Swap(true) {
		c.cfg.OnDelay(reason)
	}
}

// reportDelay reports the reason unless stop is called within noticeDelay.
func (c *Client) reportDelay(reason error) (stop func() bool) {
	return time.AfterFunc(noticeDelay, func() { c.notify(reason) }).Stop
}
