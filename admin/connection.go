package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/system"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// retryPause is the time between two attempts. An election takes about as long.
const retryPause = 200 * time.Millisecond

// with calls do with a connection to a broker, or to the active controller if the client
// was given controllers. It retries as atAnyAddress does.
func (c *Client) with(ctx context.Context, do func(context.Context, *client.Conn) error) error {
	return c.atAnyAddress(ctx, func(ctx context.Context, target dialTarget) error { return c.withOne(ctx, target, do) })
}

// dialTarget is an address, and the time that it gets for a handshake.
type dialTarget struct {
	address string
	timeout time.Duration
}

const (
	// briefHandshakeTimeout keeps a frozen bootstrap address from delaying the others for long.
	briefHandshakeTimeout = 3 * time.Second
	// maxBriefHandshakes limits the time that is wasted if every handshake is slower than that.
	maxBriefHandshakes = 2
)

// errNoTimeLeft replaces the error of an attempt that began just before the deadline, because its address may be healthy.
var errNoTimeLeft = fmt.Errorf("no time was left to ask a node: %w", context.DeadlineExceeded)

// tryEach calls try with each address, until it succeeds or its error is final. If there is a choice and
// no seed, the first addresses get their full time only after the others have failed too.
func (c *Client) tryEach(ctx context.Context, addresses []string, try func(context.Context, dialTarget) error) error {
	full := dialTimeout(c.cfg, c.reached.Load())
	hasChoice := len(addresses) > 1 && c.seed.Load() == nil
	var targets []dialTarget
	for i, address := range addresses {
		target := dialTarget{address, full}
		if hasChoice && i < maxBriefHandshakes {
			target.timeout = min(full, briefHandshakeTimeout)
		}
		targets = append(targets, target)
	}
	errs := make([]error, len(addresses)) // the latest error of each address
	for ; len(targets) > 0; targets = targets[1:] {
		target, began := targets[0], time.Now()
		err := try(ctx, target)
		if err == nil || isFinal(err) {
			return err
		}
		deadline, hasDeadline := ctx.Deadline()
		if hasDeadline && !time.Now().Before(deadline) && deadline.Sub(began) < min(retryPause, c.cfg.Timeout/2) {
			return cmp.Or(errors.Join(errs...), errNoTimeLeft)
		}
		errs[slices.Index(addresses, target.address)] = fmt.Errorf("%s: %w", target.address, c.connectionAdvice(err))
		if ctx.Err() != nil {
			break // The remaining addresses would be blamed without having had any time.
		}
		if netErr, ok := errors.AsType[net.Error](err); ok && netErr.Timeout() && target.timeout < full {
			targets = append(targets, dialTarget{target.address, full})
		}
	}
	return errors.Join(errs...)
}

// atAnyAddress calls try with the bootstrap addresses in turn, until it succeeds or its error is
// final. It starts over until the timeout if the cluster has responded before, or Config.Wait is set.
func (c *Client) atAnyAddress(ctx context.Context, try func(context.Context, dialTarget) error) error {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	bootstrap := slices.Concat(c.cfg.Servers, c.cfg.Controllers)
	if seed := c.seed.Load(); seed != nil {
		bootstrap = slices.Insert(slices.DeleteFunc(bootstrap, func(a string) bool { return a == *seed }), 0, *seed)
	}
	var err error
	for began, addresses := time.Now(), bootstrap; ; addresses = c.addRunningBrokers(ctx, bootstrap) {
		if next := c.tryEach(ctx, addresses, try); err == nil || !errors.Is(next, errNoTimeLeft) {
			err = next
		}
		if err == nil || isFinal(err) {
			return err
		}
		if !c.cfg.Wait && !c.reached.Load() {
			return err
		}
		if time.Since(began) > noticeDelay && ctx.Err() == nil {
			c.notify(err)
		}
		wait.Sleep(ctx, retryPause)
		if ctx.Err() != nil {
			limit, _ := errors.AsType[waitLimit](context.Cause(ctx))
			return withLimit(err, cmp.Or(time.Duration(limit), c.cfg.Timeout), "")
		}
	}
}

// limitError is an error that says for how long there was no response.
type limitError struct{ error }

func (e limitError) Unwrap() error { return e.error }

// withLimit adds the length of a wait to its error, unless a step of the same operation has done that.
func withLimit(err error, waited time.Duration, advice string) error {
	if _, hasLimit := errors.AsType[limitError](err); hasLimit {
		return err
	}
	return limitError{fmt.Errorf("no response within %v%s: %w", waited, advice, err)}
}

// addRunningBrokers lets a long-lived client outlast its bootstrap brokers. Those have just failed,
// so they come last.
func (c *Client) addRunningBrokers(ctx context.Context, bootstrap []string) []string {
	if c.kgo == nil || !c.reached.Load() {
		return bootstrap
	}
	ctx, cancel := context.WithTimeout(ctx, noticeDelay)
	defer cancel()
	var running []string
	brokers, err := brokersFrom(ctx, c.kgo)
	if advertised := c.advertised.Load(); err != nil && advertised != nil { // it may have asked a frozen broker
		running = slices.Clone(*advertised)
	}
	for _, b := range brokers {
		if !b.Fenced {
			running = append(running, b.Address)
		}
	}
	return append(slices.DeleteFunc(running, func(a string) bool { return slices.Contains(bootstrap, a) }), bootstrap...)
}

// connectionAdvice adds the next step to the error of a connection.
func (c *Client) connectionAdvice(err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, system.ErrConnectionReset) || errors.Is(err, protocol.ErrHeader) {
		advice := "pass --username, or check security.protocol in --command-config"
		if flag := c.cfg.PropertiesFlag; flag != "" {
			advice = "check security.protocol in " + flag
		}
		return fmt.Errorf("%w; if the listener uses TLS or SASL, %s", err, advice)
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		return fmt.Errorf("%w; check the address, and that the node is running", err)
	}
	return err
}

// withVoterAdvice explains the timeout of a request to a node that has accepted the connection.
func withVoterAdvice(err error) error {
	return fmt.Errorf("the node is reachable, but the request timed out; check that a majority of the voters is running: %w", err)
}

// finalError is an error that a retry would not fix.
type finalError struct{ error }

func (e finalError) Unwrap() error { return e.error }

func isFinal(err error) bool {
	_, final := errors.AsType[finalError](err)
	return final
}

func (c *Client) withOne(ctx context.Context, target dialTarget, do func(context.Context, *client.Conn) error) error {
	address := target.address
	dialing, cancel := context.WithTimeout(ctx, target.timeout)
	defer cancel()
	conn, err := c.dial(dialing, address)
	if err != nil {
		return err
	}
	defer conn.Close()
	if len(c.cfg.Controllers) > 0 {
		active, err := activeController(ctx, conn, address)
		if err != nil {
			return err
		}
		if active != address {
			if conn, err = c.dial(ctx, active); err != nil {
				return err
			}
			defer conn.Close()
		}
	}
	began := time.Now()
	err = do(ctx, conn)
	if conn.Err() == nil {
		c.responded(address)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		if time.Since(began) < time.Duration(c.handshakeTime.Load()) { // The link alone explains that.
			return fmt.Errorf("the node is reachable, but too little time was left for the request: %w", err)
		}
		return withVoterAdvice(err)
	}
	if err != nil && len(c.cfg.Controllers) == 0 && isController(ctx, conn) {
		return finalError{fmt.Errorf("%s is a controller listener, but %s expects a broker", address, cmp.Or(c.cfg.PropertiesFlag, "--bootstrap-server"))}
	}
	if errors.Is(err, protocol.ErrUnsupportedVersion) || errors.Is(err, protocol.ErrClusterAuthorizationFailed) ||
		errors.Is(err, protocol.ErrTopicAuthorizationFailed) {
		return finalError{err}
	}
	return err
}

// responded makes an address the first that later operations try.
func (c *Client) responded(address string) {
	c.reached.Store(true)
	if previous := c.seed.Swap(&address); c.kgo != nil && (previous == nil || *previous != address) {
		_ = c.kgo.UpdateSeedBrokers(address) // the address has just been dialed, so it is valid
	}
}

// isController tells whether a connection leads to a controller's listener.
func isController(ctx context.Context, conn *client.Conn) bool {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.EndpointType = 1 // brokers
	response, err := conn.Request(ctx, req)
	return err == nil && protocol.Error(response.(*kmsg.DescribeClusterResponse).ErrorCode) == protocol.ErrMismatchedEndpointType
}

// handshakeTimeout keeps one unresponsive address from using up the whole --timeout.
const handshakeTimeout = 10 * time.Second

// dialTimeout is shorter if a short --timeout must leave time for other addresses. A cluster that was
// reached may have named more of them.
func dialTimeout(cfg Config, wasReached bool) time.Duration {
	if wasReached || len(cfg.Servers)+len(cfg.Controllers) > 1 {
		return min(handshakeTimeout, max(cfg.Timeout/3, noticeDelay))
	}
	return handshakeTimeout
}

// dial connects to a node. A refused certificate or login is a final error.
func (c *Client) dial(ctx context.Context, address string) (*client.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout(c.cfg, c.reached.Load()))
	defer cancel()
	defer c.reportDelay(fmt.Errorf("%s does not respond; check the address, which must not be a metrics port, and security.protocol in %s",
		address, cmp.Or(c.cfg.PropertiesFlag, "--command-config")))()
	began := time.Now()
	conn, err := client.Dial(ctx, address, c.connection)
	switch {
	case err == nil:
		c.handshakeTime.Store(int64(time.Since(began)))
		return conn, nil
	case !client.IsAuthenticationFailure(err):
		return nil, err
	case ctx.Err() != nil:
		// The token endpoint or the KDC was too slow, which is no refusal.
		return nil, fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	return nil, finalError{fmt.Errorf("%w; check the credentials and certificates of %s", err,
		cmp.Or(c.cfg.PropertiesFlag, "the flags, the profile or --command-config"))}
}

// activeController asks a controller where the active one is (KIP-919).
func activeController(ctx context.Context, conn *client.Conn, address string) (string, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.EndpointType = 2 // controllers
	response, err := conn.Request(ctx, req)
	if err != nil {
		return "", err
	}
	resp := response.(*kmsg.DescribeClusterResponse)
	switch code := protocol.Error(resp.ErrorCode); code {
	case protocol.None:
	case protocol.ErrMismatchedEndpointType:
		return "", finalError{fmt.Errorf("%s is a broker listener, but --bootstrap-controller expects a controller", address)}
	default:
		return "", finalError{refusal(code, resp.ErrorMessage)}
	}
	for _, b := range resp.Brokers {
		if b.NodeID == resp.ControllerID {
			return protocol.JoinAddress(b.Host, b.Port), nil
		}
	}
	return "", errors.New("there is no active controller; check that a majority of the voters is running")
}
