package nodecmd

import (
	"crypto/tls"
	stdlog "log"
	"net/netip"
	"os"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/admin/console"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/resources"
)

// sharingFlags are those of the console's login and its HTTPS.
type sharingFlags struct {
	login             bool
	certFile, keyFile string
	proxies           []string
	maxSessions       int
	idleTimeout       time.Duration
}

func (f *sharingFlags) register(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.login, "login", false, "make each user log in with their own Kafka user name and password")
	cmd.Flags().StringVar(&f.certFile, "https-cert", "", "PEM file with the console's certificate chain; a renewed one is used without a restart")
	cmd.Flags().StringVar(&f.keyFile, "https-key", "", "PEM file with the unencrypted key of --https-cert")
	cmd.Flags().StringSliceVar(&f.proxies, "trusted-proxy", nil, "with --login: IP addresses or networks of the proxies that serve HTTPS, such as 10.0.0.0/24")
	cmd.Flags().IntVar(&f.maxSessions, "max-sessions", console.DefaultMaxSessions, "with --login: the most sessions of all users together")
	cli.DurationFlag(cmd, &f.idleTimeout, "session-timeout", console.DefaultIdleTimeout, "with --login: how long a session may be unused; none lasts longer than 12h")
}

func (f *sharingFlags) check(cmd *cobra.Command) error {
	for _, flag := range []string{"trusted-proxy", "max-sessions", "session-timeout"} {
		if cmd.Flags().Changed(flag) && !f.login {
			return cli.Usagef("--%s needs --login", flag)
		}
	}
	switch wantsHTTPS := cmd.Flags().Changed("https-cert") || cmd.Flags().Changed("https-key"); {
	case wantsHTTPS && (f.certFile == "" || f.keyFile == ""):
		return cli.Usagef("HTTPS needs a file for both --https-cert and --https-key")
	case f.maxSessions < 1:
		return cli.Usagef("--max-sessions must be at least 1, got %d", f.maxSessions)
	case f.idleTimeout < time.Second:
		return cli.Usagef("--session-timeout must be at least 1s, got %v", f.idleTimeout)
	}
	return nil
}

func (f *sharingFlags) apply(cmd *cobra.Command, settings *console.Config, cluster admin.Config, controllers []string) error {
	log, err := newLogger(cmd.ErrOrStderr(), "info", "auto")
	if err != nil {
		return err
	}
	// An http.Server without an ErrorLog writes to the standard logger.
	stdlog.SetFlags(0)
	stdlog.SetOutput(httpErrorLog{log})
	if f.certFile != "" {
		pair := &renewedKeyPair{certFile: f.certFile, keyFile: f.keyFile, log: log}
		if _, err := pair.current(nil); err != nil {
			return cli.Usagef("--https-cert and --https-key: %w", err)
		}
		settings.TLS = &tls.Config{GetCertificate: pair.current}
	}
	if !f.login {
		return nil
	}
	settings.Login = &console.Login{Cluster: cluster, Controllers: controllers, MaxSessions: f.maxSessions, IdleTimeout: f.idleTimeout, Log: log}
	for _, text := range f.proxies {
		network, err := parseNetwork(strings.TrimSpace(text))
		if err != nil {
			return cli.Usagef("--trusted-proxy %q is neither an IP address nor a network such as 10.0.0.0/24", text)
		}
		settings.Login.TrustedProxies = append(settings.Login.TrustedProxies, network)
	}
	return nil
}

// httpErrorLog turns the lines of net/http, such as those about failed TLS handshakes, into entries of the log.
type httpErrorLog struct{ log zerolog.Logger }

func (w httpErrorLog) Write(line []byte) (int, error) {
	// A TCP probe of a TLS listener ends with EOF.
	if text := strings.TrimSpace(string(line)); !strings.HasSuffix(text, ": EOF") {
		w.log.Warn().Str("error", text).Msg("a connection to the console failed")
	}
	return len(line), nil
}

func parseNetwork(text string) (netip.Prefix, error) {
	if address, err := netip.ParseAddr(text); err == nil {
		return address.Unmap().Prefix(address.Unmap().BitLen())
	}
	return netip.ParsePrefix(text)
}

// keyPairInterval is the least time between two readings of the console's certificate.
const keyPairInterval = 30 * time.Second

// renewedKeyPair follows two PEM files. It keeps the last valid pair, because a renewal writes one after the other.
type renewedKeyPair struct {
	certFile, keyFile string
	log               zerolog.Logger

	mu     sync.Mutex
	pair   *tls.Certificate
	readAt time.Time
}

func (k *renewedKeyPair) current(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if time.Since(k.readAt) < keyPairInterval {
		return k.pair, nil
	}
	switch pair, err := tls.LoadX509KeyPair(k.certFile, k.keyFile); {
	case err == nil:
		k.pair = &pair
	case k.pair == nil:
		return nil, err
	default:
		k.log.Warn().Err(err).Msg("cannot read the console's certificate; still using the earlier one")
	}
	k.readAt = time.Now()
	return k.pair, nil
}

// limitGarbage keeps the heap from doubling between two collections, and within a container's limit. Much of
// what the users keep is samples without pointers, which the collector need not scan.
func limitGarbage() {
	resources.Detect().Budget().LimitHeap()
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(40)
	}
}
