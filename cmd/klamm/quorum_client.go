package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/cmd/internal/security"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// clusterFlags say which running cluster is meant, as with Kafka's tools.
type clusterFlags struct {
	servers, controllers []string
	timeout              time.Duration
	commandConfig        string
	// client holds the TLS and SASL of commandConfig, once check has run.
	client client.Config
}

func (f *clusterFlags) register(cmd *cobra.Command) {
	f.registerBrokers(cmd)
	cmd.Flags().StringSliceVar(&f.controllers, "bootstrap-controller", nil, "comma-separated HOST:PORT list of controllers")
}

// registerBrokers is register for what only brokers can answer.
func (f *clusterFlags) registerBrokers(cmd *cobra.Command) {
	cmd.Flags().StringSliceVarP(&f.servers, "bootstrap-server", "b", nil, "comma-separated HOST:PORT list of brokers")
	cmd.Flags().DurationVar(&f.timeout, "timeout", 30*time.Second, "how long to try")
	cmd.Flags().StringVar(&f.commandConfig, "command-config", "", "file of Kafka client properties: security.protocol, ssl.* and sasl.*")
}

func (f *clusterFlags) given() bool { return len(f.servers)+len(f.controllers) > 0 }

// check refuses what leaves open whom to ask.
func (f *clusterFlags) check(cmd *cobra.Command) error {
	if len(f.servers) > 0 && len(f.controllers) > 0 {
		return usagef("%s takes one of --bootstrap-server and --bootstrap-controller", cmd.CommandPath())
	}
	for _, addresses := range [][]string{f.servers, f.controllers} {
		for i, text := range addresses {
			if strings.HasPrefix(text, ":") {
				text = "localhost" + text
			}
			address, err := config.ParseAddress(text)
			if err != nil {
				return usageError{err}
			}
			addresses[i] = address
		}
	}
	if f.timeout <= 0 {
		return usagef("--timeout must be positive, got %v", f.timeout)
	}
	if f.commandConfig == "" {
		return nil
	}
	settings, err := config.LoadClient(f.commandConfig, os.Environ())
	if err != nil {
		return usagef("--command-config: %w", err)
	}
	if f.client, err = security.Client(settings, os.Getenv("KAFKA_OPTS")); err != nil {
		return usagef("--command-config %s: %w", f.commandConfig, err)
	}
	return nil
}

// pause is between two attempts: an election takes about as long.
const pause = 200 * time.Millisecond

// with calls do with a connection to somebody who answers for the active
// controller: any broker, which forwards, or that controller itself. What fails is
// tried again, with others too, until the time is up or the error is final.
func (f *clusterFlags) with(ctx context.Context, do func(context.Context, *client.Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	for {
		var errs []error
		for _, address := range append(f.servers, f.controllers...) {
			err := f.withOne(ctx, address, do)
			var final finalError
			if err == nil || errors.As(err, &final) {
				return err
			}
			if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, protocol.ErrHeader) {
				err = fmt.Errorf("%w; if the listener uses TLS or SASL, check security.protocol in --command-config", err)
			}
			errs = append(errs, fmt.Errorf("%s: %w", address, err))
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("no response within %v: %w", f.timeout, errors.Join(errs...))
		case <-time.After(pause):
		}
	}
}

// finalError is one that does not go away by asking again.
type finalError struct{ error }

func (e finalError) Unwrap() error { return e.error }

func (f *clusterFlags) withOne(ctx context.Context, address string, do func(context.Context, *client.Conn) error) error {
	conn, err := f.dial(ctx, address)
	if err != nil {
		return err
	}
	defer conn.Close()
	if len(f.controllers) > 0 {
		active, err := activeController(ctx, conn, address)
		if err != nil {
			return err
		}
		if active != address {
			if conn, err = f.dial(ctx, active); err != nil {
				return err
			}
			defer conn.Close()
		}
	}
	err = do(ctx, conn)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("the node is reachable, but the request timed out; check that a majority of the voters is running: %w", err)
	}
	if err != nil && len(f.controllers) == 0 && isController(ctx, conn) {
		return finalError{fmt.Errorf("%s is a controller listener, but --bootstrap-server expects a broker", address)}
	}
	if errors.Is(err, protocol.ErrUnsupportedVersion) || errors.Is(err, protocol.ErrClusterAuthorizationFailed) ||
		errors.Is(err, protocol.ErrTopicAuthorizationFailed) {
		return finalError{err}
	}
	return err
}

// isController tells whether a connection leads to a controller's listener.
func isController(ctx context.Context, conn *client.Conn) bool {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.EndpointType = 1 // brokers
	answer, err := conn.Request(ctx, req)
	return err == nil && protocol.Error(answer.(*kmsg.DescribeClusterResponse).ErrorCode) == protocol.ErrMismatchedEndpointType
}

// handshakeTimeout keeps one unresponsive address from using up the whole --timeout.
const handshakeTimeout = 10 * time.Second

// dial connects to a node. A refused certificate or login is a final error.
func (f *clusterFlags) dial(ctx context.Context, address string) (*client.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	cfg := f.client
	cfg.ClientID = cmp.Or(cfg.ClientID, "klamm-quorum")
	conn, err := client.Dial(ctx, address, cfg)
	if client.IsAuthenticationFailure(err) {
		return nil, finalError{err}
	}
	return conn, err
}

// activeController asks a controller where the active one is (KIP-919).
func activeController(ctx context.Context, conn *client.Conn, address string) (string, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.EndpointType = 2 // controllers
	answer, err := conn.Request(ctx, req)
	if err != nil {
		return "", err
	}
	resp := answer.(*kmsg.DescribeClusterResponse)
	switch code := protocol.Error(resp.ErrorCode); code {
	case protocol.None:
	case protocol.ErrMismatchedEndpointType:
		return "", finalError{fmt.Errorf("%s is a broker listener, but --bootstrap-controller expects a controller", address)}
	default:
		return "", finalError{refusal(code, resp.ErrorMessage)}
	}
	for _, b := range resp.Brokers {
		if b.NodeID == resp.ControllerID {
			return net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))), nil
		}
	}
	return "", errors.New("there is no active controller; check that a majority of the voters is running")
}

// refusal is an error code with the text that came with it.
func refusal(code protocol.Error, text *string) error {
	if text == nil || strings.TrimSpace(*text) == "" {
		return code
	}
	return fmt.Errorf("%w: %s", code, *text)
}
