package nodecmd

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/internal/metricsport"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/telemetry"
)

const (
	metricsListenerVariable = "KAFKA_KLAMM_METRICS_LISTENER"
	metricsProtocolVariable = "KAFKA_KLAMM_METRICS_SECURITY_PROTOCOL"
	defaultMetricsListener  = "localhost:9404"

	probePause    = 100 * time.Millisecond
	maxProbeBytes = 1 << 10 // of a response's body
)

type probeFlags struct {
	live, insecure, asJSON bool
	caFile                 string
	timeout, wait          time.Duration
	recoveryWait           time.Duration
}

// probeResult is the output of klamm probe --json.
type probeResult struct {
	URL    string `json:"url"`
	OK     bool   `json:"ok"`
	Status string `json:"status"`

	plainHTTP bool // the server responded to HTTPS with HTTP
}

// NewProbe returns the command klamm probe.
func NewProbe() *cobra.Command {
	var flags probeFlags
	cmd := &cobra.Command{
		Use:   "probe [HOST:PORT | https://HOST:PORT]",
		Short: "Check whether a node is ready or live",
		Long: `Check a node's /readyz or /livez, for images without curl.

The address is the node's klamm.metrics.listener. The default is
$` + metricsListenerVariable + `, or ` + defaultMetricsListener + `. Without an address, the
probe finds out whether the node uses HTTPS, and verifies its certificate only
with --ca-file.
The exit code is 0 if the check passes, and 1 if it does not.`,
		Example: `  klamm probe
  klamm probe --live node1:9404
  klamm probe --wait 1m --ca-file ca.pem https://node1:9404`,
		Args: func(cmd *cobra.Command, args []string) error { return cli.NoArgs(cmd, args[min(1, len(args)):]) },
		RunE: func(cmd *cobra.Command, args []string) error { return runProbe(cmd, args, flags) },
	}
	cmd.Flags().BoolVar(&flags.live, "live", false, "check liveness instead of readiness")
	cli.DurationFlag(cmd, &flags.timeout, "timeout", 2*time.Second, "how long one attempt may take")
	cli.DurationFlag(cmd, &flags.wait, "wait", 0, "repeat a failed check for this long")
	cli.DurationFlag(cmd, &flags.recoveryWait, "recovery-wait", 0, "repeat a failed check for this long after each advance of log recovery")
	cmd.Flags().StringVar(&flags.caFile, "ca-file", "", "with https: PEM file of trusted certificates (default: the system's)")
	cmd.Flags().BoolVar(&flags.insecure, "insecure", false, "with https: do not verify the certificate")
	cmd.Flags().BoolVar(&flags.asJSON, "json", false, "print the result as JSON")
	return cmd
}

func runProbe(cmd *cobra.Command, args []string, flags probeFlags) error {
	target, err := probeURL(args)
	if err != nil {
		return err
	}
	target.Path = telemetry.ReadyPath
	if flags.live {
		target.Path = telemetry.LivePath
	}
	// The local node's certificate need not name localhost, and its CA is not among the system's.
	local := len(args) == 0
	flags.insecure = flags.insecure || (local && flags.caFile == "")
	client, err := flags.client()
	if err != nil {
		return err
	}
	probe := func(ctx context.Context) probeResult {
		result := probeOnce(ctx, client, target)
		// HTTPS is tried first, because a node logs a warning for HTTP on a TLS listener.
		if local && result.plainHTTP && !metricsUseTLS() {
			target.Scheme = "http"
			result = probeOnce(ctx, client, target)
		}
		return result
	}
	result := flags.repeat(cmd.Context(), probe)
	if flags.asJSON {
		err = cli.WriteJSON(cmd.OutOrStdout(), result)
	} else {
		_, err = fmt.Fprintln(cmd.OutOrStdout(), termsafe.Line(result.Status))
	}
	if err == nil && !result.OK {
		return cli.ExitCode(1)
	}
	return err
}

// repeat probes until the check passes or the waits have ended, and returns the last result. --wait also ends
// an attempt that is in progress, unless --recovery-wait makes the wait open-ended.
func (f probeFlags) repeat(ctx context.Context, probe func(context.Context) probeResult) (result probeResult) {
	deadline := time.Now().Add(f.wait)
	if f.wait > 0 && f.recoveryWait == 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline)
		defer cancel()
	}
	var progress string
	var advanced time.Time
	for {
		// An attempt that was cut short says less than the attempt before.
		if next := probe(ctx); next.OK || ctx.Err() == nil || result.Status == "" {
			result = next
		}
		if strings.Contains(result.Status, metricsport.LoadingLogs) && result.Status != progress {
			progress, advanced = result.Status, time.Now()
		}
		waiting := time.Now().Before(deadline) || time.Since(advanced) < f.recoveryWait
		if result.OK || !waiting || !wait.Sleep(ctx, probePause) {
			return result
		}
	}
}

// probeURL returns the scheme and host that the argument or the node's variables name.
func probeURL(args []string) (*url.URL, error) {
	scheme, address := "http", cmp.Or(metricsport.Actual(strings.TrimSpace(os.Getenv(metricsListenerVariable))), defaultMetricsListener)
	if len(args) > 0 {
		address = strings.TrimSuffix(args[0], "/")
		if given, rest, ok := strings.Cut(address, "://"); ok {
			scheme, address = given, rest
		}
	} else {
		scheme = "https"
	}
	target, err := url.Parse(scheme + "://" + address)
	if err != nil || target.Host != address || target.Port() == "" || (scheme != "http" && scheme != "https") {
		return nil, cli.Usagef("%q is not a valid address of a metrics listener; expected HOST:PORT or https://HOST:PORT", cmp.Or(strings.Join(args, ""), address))
	}
	if host := target.Hostname(); host == "" || net.ParseIP(host).IsUnspecified() {
		target.Host = "localhost:" + target.Port()
	}
	return target, nil
}

func metricsUseTLS() bool {
	return strings.EqualFold(strings.TrimSpace(os.Getenv(metricsProtocolVariable)), "SSL")
}

// client returns a client that uses no proxy and follows no redirect.
func (f probeFlags) client() (*http.Client, error) {
	if f.timeout <= 0 {
		return nil, cli.Usagef("--timeout must be positive, got %v", f.timeout)
	}
	config := &tls.Config{InsecureSkipVerify: f.insecure}
	if f.caFile != "" {
		pem, err := os.ReadFile(f.caFile)
		if err != nil {
			return nil, cli.Usagef("--ca-file: %w", err)
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, cli.Usagef("--ca-file %s contains no PEM certificate", f.caFile)
		}
	}
	return &http.Client{
		Transport:     &http.Transport{TLSClientConfig: config, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Timeout:       f.timeout,
	}, nil
}

func probeOnce(ctx context.Context, client *http.Client, target *url.URL) probeResult {
	result := probeResult{URL: target.String()}
	resp, err := client.Do((&http.Request{URL: target, Header: http.Header{}}).WithContext(ctx))
	result.plainHTTP = errors.Is(err, http.ErrSchemeMismatch)
	var body []byte
	if err == nil {
		defer resp.Body.Close()
		body, err = io.ReadAll(io.LimitReader(resp.Body, maxProbeBytes))
	}
	switch result.Status = strings.TrimSpace(string(body)); {
	case err != nil:
		result.Status = fmt.Sprintf("%v; check that the node is running, and that this is its klamm.metrics.listener", err)
	case resp.StatusCode == http.StatusOK && (result.Status == "ready" || result.Status == "live"):
		result.OK = true
	case resp.StatusCode != http.StatusServiceUnavailable || !strings.HasPrefix(result.Status, "not ready: "):
		result.Status = fmt.Sprintf("%s returned %s: %.100q; check the scheme, and that this is the node's klamm.metrics.listener", target, resp.Status, result.Status)
	}
	return result
}
