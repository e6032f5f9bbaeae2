package nodecmd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/admin/console"
	"github.com/klamm/klamm/cmd/internal/decode"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/config"
)

// consoleTimeout is the default of --timeout. Someone is waiting for the page.
const consoleTimeout = 10 * time.Second

type consoleFlags struct {
	cli.ClusterFlags
	listen         string
	registry       string
	allowRemote    bool
	allowChanges   bool
	bucket         cli.BucketFlags
	hosts          []string
	logControllers []string
	sampleInterval time.Duration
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

The console has no login. Whoever can connect to it sees all that the principal of
--command-config may see, including records. It therefore listens only on a loopback
address, unless --allow-remote is given.

It is read-only, unless --allow-changes lets browsers on this machine create topics, send
records and reset a group's offsets. With --allow-remote, it is always read-only.

Brokers report only the newest recovery points. To list all, name the bucket with --config
or --remote-dir.

Kafka's brokers do not serve the metadata log. For the timeline of a Kafka cluster, add
--bootstrap-controller.`,
		Example: `  klamm console --allow-changes
  klamm console -b broker1:9092 --command-config viewer.properties --listen localhost:8081`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return flags.run(cmd) },
	}
	flags.RegisterConnection(cmd)
	flags.Timeout, cmd.Flags().Lookup("timeout").DefValue = consoleTimeout, consoleTimeout.String()
	cmd.Flags().StringVar(&flags.listen, "listen", "localhost:8080", "HOST:PORT for browsers; port 0 takes a free one")
	cmd.Flags().BoolVar(&flags.allowRemote, "allow-remote", false, "allow a --listen address that other machines can reach")
	cmd.Flags().BoolVar(&flags.allowChanges, "allow-changes", false, "let browsers on this machine create topics, send records and reset offsets")
	flags.bucket.Register(cmd)
	cmd.Flags().StringSliceVar(&flags.hosts, "allow-host", nil, "further host names in the console's URL, such as that of a proxy")
	cmd.Flags().StringSliceVar(&flags.logControllers, "bootstrap-controller", nil, "comma-separated HOST:PORT list of controllers to read the metadata log from")
	cmd.Flags().StringVar(&flags.registry, "schema-registry", "", "URL of a schema registry, in place of "+decode.URLKey+" in the profile")
	cli.DurationFlag(cmd, &flags.sampleInterval, "sample-interval", console.DefaultSampleInterval, "time between two samples of the groups' lag and the partitions' rates")
	return cmd
}

// minSampleInterval protects the cluster, since every sample describes all groups and partitions.
const minSampleInterval = 100 * time.Millisecond

func (f *consoleFlags) run(cmd *cobra.Command) error {
	if f.sampleInterval < minSampleInterval {
		return cli.Usagef("--sample-interval must be at least %v, got %v", minSampleInterval, f.sampleInterval)
	}
	cfg, err := f.Config(cmd)
	if err != nil {
		return err
	}
	decoder, err := f.Decoder(cmd, f.registry)
	if err != nil {
		if f.registry != "" {
			return err
		}
		// The properties may be shared with other clients, and the console works without a registry.
		fmt.Fprintf(cmd.ErrOrStderr(), "klamm: warning: the schema registry is not used: %v\n", err)
		decoder = new(decode.Decoder)
	}
	var bucket *admin.Bucket
	if f.bucket.Named() {
		opened, err := f.bucket.Open(cmd)
		if err != nil {
			return err
		}
		bucket = &opened
	}
	if f.allowChanges && f.allowRemote {
		fmt.Fprintln(cmd.ErrOrStderr(), "klamm: warning: the console stays read-only, because --allow-changes has no effect with --allow-remote")
	}
	ln, err := listenConsole(cmd.Context(), "--listen", f.listen, f.allowRemote)
	if err != nil {
		return err
	}
	defer ln.Close()
	return f.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
		settings := console.Config{
			Cluster: c, Name: strings.Join(cfg.Servers, ","), Hosts: append(f.hosts, ln.host), SampleInterval: f.sampleInterval, Decoder: decoder,
			Bucket: bucket, AllowChanges: f.allowChanges && !f.allowRemote,
		}
		if len(f.logControllers) > 0 {
			if cfg.Controllers, err = cli.ParseAddresses("--bootstrap-controller", f.logControllers); err != nil {
				return err
			}
			cfg.Servers = nil
			if settings.MetadataLog, err = admin.New(cfg); err != nil {
				return err
			}
			defer settings.MetadataLog.Close()
		}
		// A wrong address or password is reported here, and not on the first page.
		if _, err := c.Brokers(ctx); err != nil {
			return err
		}
		if !ln.loopback {
			fmt.Fprintf(cmd.ErrOrStderr(), "klamm: warning: anyone who can reach %s can read the cluster with your credentials, without a login or TLS\n", ln.Addr())
		}
		fmt.Fprintf(cmd.OutOrStdout(), "The console of %s is at %s\n", settings.Name, ln.url)
		return console.New(settings).Serve(ctx, ln)
	})
}

type consoleListener struct {
	net.Listener
	host, url string
	loopback  bool
}

// listenConsole resolves the address first, so that it never opens one that it refuses.
func listenConsole(ctx context.Context, flag, address string, allowRemote bool) (*consoleListener, error) {
	resolved, err := net.ResolveTCPAddr("tcp", address)
	if err != nil || address == "" {
		return nil, cli.Usagef("%s %q is not an address of this machine; expected HOST:PORT, such as localhost:8080", flag, address)
	}
	l := &consoleListener{loopback: resolved.IP.IsLoopback()}
	if !l.loopback && !allowRemote {
		return nil, cli.Usagef("%s %s can be reached from other machines, and the console has no login; "+
			"use localhost:%d with an SSH tunnel, or run klamm console --allow-remote", flag, address, resolved.Port)
	}
	if l.Listener, err = new(net.ListenConfig).Listen(ctx, "tcp", resolved.String()); err != nil {
		return nil, fmt.Errorf("start the console: %w; choose another address with %s", err, flag)
	}
	if l.host, _, _ = net.SplitHostPort(address); resolved.IP == nil || resolved.IP.IsUnspecified() {
		l.host = "localhost"
	}
	l.url = "http://" + net.JoinHostPort(l.host, fmt.Sprint(l.Addr().(*net.TCPAddr).Port))
	return l, nil
}

// checkConsolePort refuses an address that the development node uses itself.
func checkConsolePort(listen string, node *config.Config) error {
	wanted, err := net.ResolveTCPAddr("tcp", listen)
	if err != nil {
		return nil // listenConsole explains it
	}
	takes := func(l config.Listener) bool {
		own, err := net.ResolveTCPAddr("tcp", l.Address())
		return err == nil && own.Port == wanted.Port && (own.IP == nil || own.IP.IsUnspecified() || own.IP.Equal(wanted.IP))
	}
	switch {
	case slices.ContainsFunc(node.Listeners.Broker, takes):
		return fmt.Errorf("--console %s: the node serves clients on that port; give --console another one, or port 0 for any", listen)
	case slices.ContainsFunc(node.Listeners.Controller, takes):
		return fmt.Errorf("--console %s: the node's own controller uses that port, the one after that of --listen; give --console another one, or port 0 for any", listen)
	}
	return nil
}

// startDevConsole serves the console of a development node until stop is called. The node
// need not be running yet.
func startDevConsole(ctx context.Context, listen, registry string, node *config.Config) (url string, stop func() error, _ error) {
	broker := node.Listeners.Advertised[0].Address()
	decoder, err := decode.New(map[string]string{decode.URLKey: registry})
	if err != nil {
		return "", nil, cli.Usagef("--schema-registry: %w", err)
	}
	if err := checkConsolePort(listen, node); err != nil {
		return "", nil, err
	}
	ln, err := listenConsole(ctx, "--console", listen, false)
	if err != nil {
		return "", nil, err
	}
	c, err := admin.New(admin.Config{Servers: []string{broker}, Timeout: consoleTimeout, ReadLimit: cli.DefaultReadLimit})
	if err != nil {
		return "", nil, errors.Join(err, ln.Close())
	}
	settings := console.Config{Cluster: c, Name: broker, Hosts: []string{ln.host}, Decoder: decoder, AllowChanges: true}
	if node.Remote.URL != "" {
		settings.Bucket = new(admin.BucketOf(node))
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan error, 1)
	go func() { done <- console.New(settings).Serve(ctx, ln) }()
	return ln.url, func() error {
		defer c.Close()
		cancel()
		return <-done
	}, nil
}
