package nodecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/admin/console"
	"github.com/klamm/klamm/cmd/internal/decode"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

// consoleTimeout is the default of --timeout. Someone is waiting for the page.
const consoleTimeout = 10 * time.Second

type consoleFlags struct {
	cli.ClusterFlags
	listen           string
	registry         string
	proto            cli.ProtoFlags
	allowRemote      bool
	allowChanges     bool
	bucket           cli.BucketFlags
	hosts            []string
	logControllers   []string
	sampleInterval   time.Duration
	name, pathPrefix string
	healthListen     string
	waits            bool
	sharing          sharingFlags
}

// NewConsole returns the command klamm console.
func NewConsole() *cobra.Command {
	var flags consoleFlags
	cmd := &cobra.Command{
		Use:   "console",
		Short: "Serve a web console",
		Long: `Serve a web console until SIGTERM or SIGINT. It shows the cluster's health, brokers and
disks, topics with their sizes and rates, groups with their lag over time, open transactions,
users, ACLs, quotas, the backup, and a timeline of the metadata log. It filters and decodes
records as klamm topic consume does.

With --login, each user logs in with their own Kafka user name and password, and the
cluster's ACLs decide what they see. Unless it listens on a loopback address, this needs
--https-cert and --https-key, or --trusted-proxy. See klamm manual docs/operate/console.md.

Without --login, whoever can connect sees all that the principal of --command-config may
see, including records. The console then listens only on a loopback address, unless
--allow-remote is given.

It is read-only, unless --allow-changes lets users create topics, send records and reset a
group's offsets. Without --login, only browsers on this machine may, and none with
--allow-remote.

Brokers report only the newest recovery points. To list all, name the bucket with --config
or --remote-dir.

Kafka's brokers do not serve the metadata log. For the timeline of a Kafka cluster, add
--bootstrap-controller.`,
		Example: `  klamm console --allow-changes
  klamm console -b broker1:9092 --command-config viewer.properties --listen localhost:8081
  klamm console -b broker1:9092 --login --listen :8443 --https-cert tls.crt --https-key tls.key --allow-host console.example.com`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return flags.run(cmd) },
	}
	flags.RegisterConnection(cmd)
	flags.Timeout, cmd.Flags().Lookup("timeout").DefValue = consoleTimeout, consoleTimeout.String()
	cmd.Flags().StringVar(&flags.listen, "listen", "localhost:8080", "HOST:PORT for browsers; port 0 takes a free one")
	cmd.Flags().BoolVar(&flags.allowRemote, "allow-remote", false, "without --login: allow a --listen address that other machines can reach")
	cmd.Flags().BoolVar(&flags.allowChanges, "allow-changes", false, "let users create topics, send records and reset offsets; without --login, only from this machine")
	flags.sharing.register(cmd)
	cmd.Flags().StringVar(&flags.name, "cluster-name", "", "name of the cluster on every page (default: the profile's name, or the brokers' addresses)")
	cmd.Flags().StringVar(&flags.pathPrefix, "path-prefix", "", "path under which a proxy serves the console, such as /kafka")
	cmd.Flags().StringVar(&flags.healthListen, "health-listen", "", "a further HOST:PORT that serves only /livez and /readyz, without TLS; klamm probe asks port 9404")
	cmd.Flags().BoolVar(&flags.waits, "wait", false, "keep running if the cluster is not up yet, as the console always does with --login")
	flags.bucket.Register(cmd)
	cmd.Flags().StringSliceVar(&flags.hosts, "allow-host", nil, "further host names in the console's URL, such as that of a proxy")
	cmd.Flags().StringSliceVar(&flags.logControllers, "bootstrap-controller", nil, "comma-separated HOST:PORT list of controllers to read the metadata log from")
	cmd.Flags().StringVar(&flags.registry, "schema-registry", "", "URL of a schema registry, in place of "+decode.URLKey+" in the profile")
	flags.proto.RegisterFiles(cmd)
	flags.proto.RegisterMessages(cmd, "TOPIC=TYPE")
	cli.DurationFlag(cmd, &flags.sampleInterval, "sample-interval", console.DefaultSampleInterval, "time between two samples of the groups' lag and the partitions' rates")
	return cmd
}

// minSampleInterval protects the cluster, since every sample describes all groups and partitions.
const minSampleInterval = 100 * time.Millisecond

// longestWait is the longest timeout that Kafka's requests can carry, 24 days.
const longestWait = math.MaxInt32 * time.Millisecond

func (f *consoleFlags) run(cmd *cobra.Command) error {
	if err := f.check(cmd); err != nil {
		return err
	}
	f.NoLogin = f.sharing.login
	if f.waits {
		f.LoginTimeout = longestWait
	}
	running, ctx := errgroup.WithContext(cmd.Context())
	if f.healthListen != "" {
		health, err := listenConsole(ctx, "--health-listen", f.healthListen, nil)
		if err != nil {
			return err
		}
		running.Go(func() error { return console.ServeHealth(ctx, health) })
	}
	running.Go(func() error { return f.serve(ctx, cmd) })
	err := running.Wait()
	if f.waits && cmd.Context().Err() != nil {
		return nil // a signal has ended the wait
	}
	return err
}

func (f *consoleFlags) check(cmd *cobra.Command) (err error) {
	if f.sampleInterval < minSampleInterval {
		return cli.Usagef("--sample-interval must be at least %v, got %v", minSampleInterval, f.sampleInterval)
	}
	messages := slices.Concat(f.proto.KeyMessages, f.proto.ValueMessages)
	lacksTopic := func(entry string) bool { return strings.Index(entry, "=") <= 0 }
	if len(f.proto.Files) > 0 && (len(messages) == 0 || slices.ContainsFunc(messages, lacksTopic)) {
		return cli.Usagef("the console shows all topics, so --proto-file needs --value-message TOPIC=TYPE or --key-message TOPIC=TYPE")
	}
	if f.sharing.login && f.bucket.Named() {
		return cli.Usagef("with --login, the console has no credentials of its own, and so does not read the bucket; klamm backup status --points lists all recovery points")
	}
	if f.pathPrefix, err = console.ParsePathPrefix(f.pathPrefix); err != nil {
		return cli.Usagef("--path-prefix: %w", err)
	}
	if len(f.logControllers) > 0 {
		if f.logControllers, err = cli.ParseAddresses("--bootstrap-controller", f.logControllers); err != nil {
			return err
		}
	}
	return f.sharing.check(cmd)
}

func (f *consoleFlags) serve(ctx context.Context, cmd *cobra.Command) error {
	cfg, err := f.Config(cmd)
	if err != nil {
		return err
	}
	settings, err := f.settings(cmd, cfg)
	if err != nil {
		return err
	}
	ln, err := listenConsole(ctx, "--listen", f.listen, f.whyOnlyLoopback())
	if err != nil {
		return err
	}
	defer ln.Close()
	settings.Hosts = append(hostNames(f.hosts), ln.host)
	if settings.Login != nil {
		limitGarbage()
		return f.announceAndServe(ctx, cmd, settings, ln)
	}
	if !ln.loopback {
		cli.Warnf(cmd, "anyone who can reach %s can read the cluster with your credentials; with --login, each user needs their own", ln.Addr())
	}
	return f.WithClient(cmd, func(_ context.Context, c *admin.Client) error {
		settings.Cluster = c
		if len(f.logControllers) > 0 {
			ofControllers := cfg
			ofControllers.Servers, ofControllers.Controllers = nil, f.logControllers
			if settings.MetadataLog, err = admin.New(ofControllers); err != nil {
				return err
			}
			defer settings.MetadataLog.Close()
		}
		// A wrong address or password is reported here, and not on the first page.
		running, ctx := errgroup.WithContext(ctx)
		if f.waits {
			running.Go(func() error { return awaitLogin(ctx, cfg) })
		} else if _, err := c.Brokers(ctx); err != nil {
			return err
		}
		running.Go(func() error { return f.announceAndServe(ctx, cmd, settings, ln) })
		return running.Wait()
	})
}

func (f *consoleFlags) settings(cmd *cobra.Command, cfg admin.Config) (console.Config, error) {
	settings := console.Config{
		Name:           cmp.Or(f.name, f.Profile, strings.Join(cfg.Servers, ",")),
		SampleInterval: f.sampleInterval,
		AllowChanges:   f.allowChanges && (f.sharing.login || !f.allowRemote),
		PathPrefix:     f.pathPrefix,
	}
	if len(cfg.Servers) == 0 {
		return settings, errors.New("the console needs a broker; use --bootstrap-server")
	}
	if f.allowChanges && !settings.AllowChanges {
		cli.Warnf(cmd, "the console stays read-only, because --allow-changes has no effect with --allow-remote, unless --login is given")
	}
	decoder, err := f.Decoder(cmd, f.registry)
	if err != nil {
		if f.registry != "" {
			return settings, err
		}
		// The properties may be shared with other clients, and the console works without a registry.
		cli.Warnf(cmd, "the schema registry is not used: %v", err)
		decoder = new(decode.Decoder)
	}
	if err := f.proto.Load(cmd.Context(), decoder); err != nil {
		return settings, err
	}
	settings.Decoder, settings.Encoder = decoder, decoder
	if f.bucket.Named() {
		bucket, err := f.bucket.Open(cmd)
		if err != nil {
			return settings, err
		}
		settings.Bucket = &bucket
	}
	err = f.sharing.apply(cmd, &settings, cfg, f.logControllers)
	return settings, err
}

// parseHosts takes host names, and URLs that were copied from a browser.
func parseHosts(values []string) (hosts []*url.URL) {
	for _, value := range values {
		if !strings.Contains(value, "://") {
			value = "//" + value
		}
		if u, err := url.Parse(value); err == nil {
			hosts = append(hosts, u)
		}
	}
	return hosts
}

// hostNames removes the scheme, port and path from the values of --allow-host.
func hostNames(values []string) (names []string) {
	for _, u := range parseHosts(values) {
		names = append(names, u.Hostname())
	}
	return names
}

var errNoConsoleLogin = errors.New("the console has no login; use localhost with an SSH tunnel, " +
	"or run klamm console --allow-remote, or with --login")

// whyOnlyLoopback returns nil if other machines may reach the console.
func (f *consoleFlags) whyOnlyLoopback() error {
	switch {
	case f.sharing.login && f.sharing.certFile == "" && len(f.sharing.proxies) == 0:
		return errors.New("a login needs TLS; pass --https-cert and --https-key, or name the proxy that serves HTTPS with --trusted-proxy")
	case !f.sharing.login && !f.allowRemote:
		return errNoConsoleLogin
	}
	return nil
}

// awaitLogin returns when the cluster has accepted or refused the login.
func awaitLogin(ctx context.Context, cfg admin.Config) error {
	cfg.Wait, cfg.Timeout = true, longestWait
	c, err := admin.New(cfg)
	if err != nil {
		return err
	}
	defer c.Close()
	return c.CheckLogin(ctx)
}

func (f *consoleFlags) announceAndServe(ctx context.Context, cmd *cobra.Command, settings console.Config, ln *consoleListener) error {
	if len(f.sharing.proxies) > 0 {
		fmt.Fprintf(cmd.OutOrStdout(), "The console listens on %s for its proxy, through which browsers reach it with HTTPS.\n", ln.Addr())
	}
	if site := f.site(ln); site != "" {
		fmt.Fprintf(cmd.OutOrStdout(), "The console of %s is at %s%s\n", settings.Name, site, settings.PathPrefix)
	}
	return console.New(settings).Serve(ctx, ln)
}

// site returns the scheme, host and port at which a browser is served. It returns "" for a proxy whose name is unknown.
func (f *consoleFlags) site(ln *consoleListener) string {
	var public url.URL
	if allowed := parseHosts(f.hosts); len(allowed) > 0 {
		public = *allowed[len(allowed)-1] // the Helm chart puts the Service's names before the user's
	}
	host, usesTLS := ln.host, f.sharing.certFile != ""
	switch {
	case len(f.sharing.proxies) > 0 && public.Host == "":
		return ""
	case len(f.sharing.proxies) > 0:
		return "https://" + public.Host
	case usesTLS && !ln.loopback && public.Host != "":
		host = public.Hostname() // the certificate is for that name
	case !usesTLS && f.sharing.login && host != "localhost":
		host, _, _ = net.SplitHostPort(ln.Addr().String()) // a login without TLS is refused under other names
	}
	if usesTLS {
		return ln.url("https", host)
	}
	return ln.url("http", host)
}

type consoleListener struct {
	net.Listener
	host     string
	loopback bool
}

func (l *consoleListener) url(scheme, host string) string {
	_, port, _ := net.SplitHostPort(l.Addr().String())
	return scheme + "://" + net.JoinHostPort(host, port)
}

// listenConsole resolves the address first, so that it never opens one that it refuses.
func listenConsole(ctx context.Context, flag, address string, whyOnlyLoopback error) (*consoleListener, error) {
	resolved, err := net.ResolveTCPAddr("tcp", address)
	if err != nil || address == "" {
		return nil, cli.Usagef("%s %q is not an address of this machine; expected HOST:PORT, such as localhost:8080", flag, address)
	}
	l := &consoleListener{loopback: resolved.IP.IsLoopback()}
	if !l.loopback && whyOnlyLoopback != nil {
		return nil, cli.Usagef("%s %s can be reached from other machines, and %w", flag, address, whyOnlyLoopback)
	}
	if l.Listener, err = new(net.ListenConfig).Listen(ctx, "tcp", resolved.String()); err != nil {
		return nil, fmt.Errorf("start the console: %w; choose another address with %s", err, flag)
	}
	l.host, _, _ = net.SplitHostPort(address)
	if resolved.IP == nil || resolved.IP.IsUnspecified() {
		l.host = "localhost"
	}
	return l, nil
}
