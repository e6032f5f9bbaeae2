package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/security/clientfile"
)

// The cluster of a command without flags.
const (
	serverVariable        = "KLAMM_BOOTSTRAP_SERVER"
	commandConfigVariable = "KLAMM_COMMAND_CONFIG"
	profileVariable       = "KLAMM_CLUSTER_PROFILE"
	defaultServer         = "localhost:9092"
)

// consoleReadLimit is small because the console holds several records, and the cluster's state too.
const consoleReadLimit = 8 << 20

// clusterFlags are the flags of every command that connects to a cluster.
type clusterFlags struct {
	servers, controllers   []string
	timeout                time.Duration
	commandConfig, profile string
	login                  loginFlags
	asJSON, yes, dryRun    bool
	wait                   bool // for an unreachable cluster, even without --timeout
	readLimit              int  // of one record; the default is consoleReadLimit

	// config sets these.
	resolved *admin.Config
	failure  error
	name     string // of the cluster, for questions
	file     string // with the client properties
}

// registerConnection adds the flags that name a cluster and log in to it.
func (f *clusterFlags) registerConnection(cmd *cobra.Command) {
	cmd.Flags().StringSliceVarP(&f.servers, "bootstrap-server", "b", nil,
		"comma-separated HOST:PORT list of brokers (default $"+serverVariable+", or "+defaultServer+")")
	durationFlag(cmd, &f.timeout, "timeout", admin.DefaultTimeout, "how long to try an operation; with this flag, the command also waits that long for an unreachable cluster")
	cmd.Flags().StringVar(&f.commandConfig, "command-config", "",
		"file of client properties, as for Java, librdkafka or kcat (default $"+commandConfigVariable+")")
	cmd.Flags().StringVar(&f.profile, "profile", "", "cluster and credentials, as saved by klamm profile set (default $"+profileVariable+", or klamm profile use)")
	f.login.register(cmd)
	_ = cmd.RegisterFlagCompletionFunc("profile", completeProfiles) // the flag exists
}

// register adds the flags of a command that prints text or JSON.
func (f *clusterFlags) register(cmd *cobra.Command) {
	f.registerConnection(cmd)
	f.registerJSON(cmd)
}

func (f *clusterFlags) registerJSON(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.asJSON, "json", false, "print the result as JSON")
}

// registerWaiting is register for a command that always waits for an unreachable cluster.
func (f *clusterFlags) registerWaiting(cmd *cobra.Command) {
	f.register(cmd)
	f.wait, cmd.Flags().Lookup("timeout").Usage = true, "how long to try"
}

// registerControllers adds --bootstrap-controller.
func (f *clusterFlags) registerControllers(cmd *cobra.Command) {
	cmd.Flags().StringSliceVar(&f.controllers, "bootstrap-controller", nil, "comma-separated HOST:PORT list of controllers")
}

// given reports whether a flag names the cluster.
func (f *clusterFlags) given() bool { return len(f.servers)+len(f.controllers) > 0 || f.profile != "" }

// config validates the flags, and applies the variables and defaults. The first call may ask for a
// password, and connect in order to choose the login.
func (f *clusterFlags) config(cmd *cobra.Command) (admin.Config, error) {
	if f.resolved == nil {
		cfg, err := f.resolve(cmd)
		f.resolved, f.failure = &cfg, err
	}
	return *f.resolved, f.failure
}

// settingsError names the file of the client properties, if there is one.
func (f *clusterFlags) settingsError(err error) error {
	switch {
	case f.file == "":
		return usageError{err}
	case f.commandConfig == "":
		return usagef("%s: %w", f.file, err)
	}
	return usagef("--command-config %s: %w", f.file, err)
}

func (f *clusterFlags) resolve(cmd *cobra.Command) (cfg admin.Config, err error) {
	cfg = admin.Config{
		Properties: make(map[string]string),
		Timeout:    f.timeout, Wait: f.wait || cmd.Flags().Changed("timeout"), KafkaOpts: os.Getenv("KAFKA_OPTS"), ReadLimit: cmp.Or(f.readLimit, consoleReadLimit),
		OnDelay: func(reason error) { fmt.Fprintln(cmd.ErrOrStderr(), "klamm: still trying:", reason) },
	}
	if f.timeout <= 0 {
		return cfg, usagef("--timeout must be positive, got %v", f.timeout)
	}
	profile, err := f.chooseFile(cmd)
	if err != nil {
		return cfg, err
	}
	if f.file != "" {
		var ignored []string
		if cfg.Properties, ignored, err = config.ReadClient(f.file, os.Environ()); err != nil {
			return cfg, usagef("--command-config: %w", err)
		}
		warnOfIgnored(cmd, f.file, ignored)
		clientfile.Properties(cfg.Properties).Unalias()
	}
	if err := f.chooseAddresses(cmd, &cfg, profile != ""); err != nil {
		return cfg, err
	}
	if f.name = strings.Join(slices.Concat(cfg.Servers, cfg.Controllers), ","); profile != "" {
		f.name += " (profile " + profile + ")"
	}
	err = f.logIn(cmd, &cfg, profile != "")
	return cfg, err
}

// chooseFile finds the client properties, and returns the name of their profile, if any. A flag
// overrides both variables, and the default profile applies only if neither names a cluster or a file.
func (f *clusterFlags) chooseFile(cmd *cobra.Command) (profile string, err error) {
	switch profile = f.profile; {
	case cmd.Flags().Changed("profile") && f.commandConfig != "":
		return "", usagef("%s takes one of --profile and --command-config", cmd.CommandPath())
	case cmd.Flags().Changed("profile"):
	case !namesCluster(cmd) && !f.given() && f.commandConfig == "" && overridingVariable() == "" && defaultProfile() != "":
		profile = defaultProfile()
		if name := emptySetting(cmd); name != "" {
			return "", usagef("%s is empty, and may have been meant to name another cluster than the default profile %s; give it a value, remove it, or pass --profile", name, profile)
		}
	case f.commandConfig != "" || os.Getenv(profileVariable) == "":
		f.file = cmp.Or(f.commandConfig, os.Getenv(commandConfigVariable))
		return "", nil
	case os.Getenv(serverVariable)+os.Getenv(commandConfigVariable) != "":
		return "", usagef("%s is set together with %s or %s, which may name another cluster; unset one", profileVariable, serverVariable, commandConfigVariable)
	default:
		profile = os.Getenv(profileVariable)
	}
	f.file, err = existingProfile(profile)
	return profile, err
}

// emptySetting returns a flag or variable for the cluster that is there without a value, as after a
// mistake in a script.
func emptySetting(cmd *cobra.Command) string {
	if cmd.Flags().Changed("command-config") {
		return "--command-config"
	}
	for _, name := range []string{profileVariable, commandConfigVariable, serverVariable} {
		if value, set := os.LookupEnv(name); set && value == "" {
			return name
		}
	}
	return ""
}

// chooseAddresses prefers an address flag, then a file that a flag names, then the variable, and
// then a file that a variable names.
func (f *clusterFlags) chooseAddresses(cmd *cobra.Command, cfg *admin.Config, isProfile bool) (err error) {
	servers, controllers := cfg.Properties["bootstrap.servers"], cfg.Properties["bootstrap.controllers"]
	fileDecides := isProfile || f.commandConfig != "" || os.Getenv(serverVariable) == ""
	switch {
	case len(f.servers) > 0 && len(f.controllers) > 0:
		return usagef("%s takes one of --bootstrap-server and --bootstrap-controller", cmd.CommandPath())
	case len(f.controllers) > 0:
		cfg.Controllers, err = parseAddresses("--bootstrap-controller", f.controllers)
	case cmd.Flags().Changed("bootstrap-server"):
		// An empty shell variable must not select the default cluster.
		cfg.Servers, err = parseAddresses("--bootstrap-server", f.servers)
	case cmd.Flags().Changed("bootstrap-controller"):
		_, err = parseAddresses("--bootstrap-controller", nil)
	case fileDecides && servers == "" && controllers != "":
		cfg.Controllers, err = parseAddresses(f.file+": bootstrap.controllers", splitAddresses(controllers))
	case fileDecides && (servers != "" || isProfile):
		cfg.Servers, err = parseAddresses(f.file+": bootstrap.servers", splitAddresses(servers))
	default:
		cfg.Servers, err = parseAddresses(serverVariable, strings.Split(cmp.Or(os.Getenv(serverVariable), defaultServer), ","))
	}
	return err
}

// splitAddresses reads a list as Kafka's clients do, which allow spaces and a protocol.
func splitAddresses(list string) []string {
	addresses := strings.Fields(strings.ReplaceAll(list, ",", " "))
	for i, address := range addresses {
		if _, rest, ok := strings.Cut(address, "://"); ok {
			addresses[i] = rest
		}
	}
	return addresses
}

// keyName matches what can be printed. Any other key may be a part of a secret whose line was broken.
var keyName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[a-z]+([._-][a-z0-9]+)*$`) })

func warnOfIgnored(cmd *cobra.Command, file string, keys []string) {
	named := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !keyName().MatchString(key) })
	if others := len(keys) - len(named); others > 0 {
		named = append(named, fmt.Sprint(others, " malformed line(s)"))
	}
	if len(named) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "klamm: warning: %s: these keys have no effect on klamm's commands: %s\n", file, strings.Join(named, ", "))
	}
}

// variableNamesCluster reports whether the environment or the default profile chooses a cluster.
func variableNamesCluster() bool {
	return os.Getenv(serverVariable)+os.Getenv(profileVariable)+defaultProfile() != ""
}

func parseAddresses(source string, texts []string) (addresses []string, _ error) {
	if len(texts) == 0 {
		return nil, usagef("%s is empty; expected HOST:PORT", source)
	}
	for _, text := range texts {
		if strings.HasPrefix(text, ":") {
			text = "localhost" + text
		}
		address, err := config.ParseAddress(text)
		if err != nil {
			return nil, usagef("%s: %w", source, err)
		}
		addresses = append(addresses, address)
	}
	return addresses, nil
}

// with calls do with a client of the cluster.
func (f *clusterFlags) with(cmd *cobra.Command, do func(context.Context, *admin.Client) error) error {
	cfg, err := f.config(cmd)
	if err != nil {
		return err
	}
	c, err := admin.New(cfg)
	if err != nil {
		return f.settingsError(err)
	}
	defer c.Close()
	return do(cmd.Context(), c)
}

// query runs one operation and shows its result.
func query[T any](cmd *cobra.Command, flags *clusterFlags, ask func(*admin.Client, context.Context) (T, error), print func(io.Writer, T) error) error {
	return flags.with(cmd, func(ctx context.Context, c *admin.Client) error {
		result, err := ask(c, ctx)
		if err != nil {
			return err
		}
		return show(cmd, flags, result, print)
	})
}
