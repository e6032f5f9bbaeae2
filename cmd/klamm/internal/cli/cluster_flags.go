package cli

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
	ServerVariable        = "KLAMM_BOOTSTRAP_SERVER"
	CommandConfigVariable = "KLAMM_COMMAND_CONFIG"
	ProfileVariable       = "KLAMM_CLUSTER_PROFILE"
	defaultServer         = "localhost:9092"
)

// DefaultReadLimit limits the bytes of one record. It is small because the console holds several records, and the
// cluster's state too.
const DefaultReadLimit = 8 << 20

// ClusterFlags are the flags of every command that connects to a cluster.
type ClusterFlags struct {
	// The values of the flags with these names.
	Timeout           time.Duration
	CommandConfig     string
	JSON, Yes, DryRun bool

	// A command may set these before it connects.
	Wait bool // for an unreachable cluster, even without --timeout
	// NoLogin leaves the login out of the properties, for a command that logs in as other users.
	NoLogin bool
	// LoginTimeout, if set, is how long Config waits for the cluster when it has to choose the login.
	LoginTimeout time.Duration
	ReadLimit    int // of one record; the default is DefaultReadLimit

	servers, controllers []string
	profile              string
	login                loginFlags

	// Config sets these.
	File     string // with the client properties
	Profile  string // that the file belongs to, if any
	name     string // of the cluster, for questions
	resolved *admin.Config
	failure  error

	// waitLimit is the command's --wait, and loginTime is the part of it that choosing the login has taken.
	waitLimit, loginTime time.Duration
}

// RegisterConnection adds the flags that name a cluster and log in to it.
func (f *ClusterFlags) RegisterConnection(cmd *cobra.Command) {
	cmd.Flags().StringSliceVarP(&f.servers, "bootstrap-server", "b", nil,
		"comma-separated HOST:PORT list of brokers (default $"+ServerVariable+", or "+defaultServer+")")
	DurationFlag(cmd, &f.Timeout, "timeout", admin.DefaultTimeout, "how long to try an operation; with this flag, the command also waits that long for an unreachable cluster")
	cmd.Flags().StringVar(&f.CommandConfig, "command-config", "",
		"file of client properties, as for Java, librdkafka or kcat (default $"+CommandConfigVariable+")")
	cmd.Flags().StringVar(&f.profile, "profile", "", "cluster and credentials, as saved by klamm profile set (default $"+ProfileVariable+", or klamm profile use)")
	f.login.register(cmd)
	_ = cmd.RegisterFlagCompletionFunc("profile", completeProfiles) // the flag exists
}

// Register adds the flags of a command that prints text or JSON.
func (f *ClusterFlags) Register(cmd *cobra.Command) {
	f.RegisterConnection(cmd)
	f.registerJSON(cmd)
}

func (f *ClusterFlags) registerJSON(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.JSON, "json", false, "print the result as JSON")
}

// RegisterWaiting is like Register, for a command that always waits for an unreachable cluster.
func (f *ClusterFlags) RegisterWaiting(cmd *cobra.Command) {
	f.Register(cmd)
	f.Wait, cmd.Flags().Lookup("timeout").Usage = true, "how long to try"
}

// RegisterSettingPassword is Register for a command that sets a user's password. It refuses --password
// without --username, because the caller has probably meant the new password.
func (f *ClusterFlags) RegisterSettingPassword(cmd *cobra.Command) {
	f.Register(cmd)
	f.login.setsPassword = true
}

// RegisterControllers adds --bootstrap-controller.
func (f *ClusterFlags) RegisterControllers(cmd *cobra.Command) {
	cmd.Flags().StringSliceVar(&f.controllers, "bootstrap-controller", nil, "comma-separated HOST:PORT list of controllers")
	_ = cmd.Flags().SetAnnotation("bootstrap-controller", replacesBrokers, nil) // the flag exists
}

// replacesBrokers annotates a --bootstrap-controller that names the cluster. The console's flag of
// that name only adds controllers to the brokers.
const replacesBrokers = "replaces-brokers"

// namesControllers reports whether the command line names the cluster by its controllers, even with an empty list.
func namesControllers(cmd *cobra.Command) bool {
	if !cmd.Flags().Changed("bootstrap-controller") {
		return false
	}
	_, replaces := cmd.Flags().Lookup("bootstrap-controller").Annotations[replacesBrokers]
	return replaces
}

// Given reports whether a flag names the cluster.
func (f *ClusterFlags) Given() bool { return len(f.servers)+len(f.controllers) > 0 || f.profile != "" }

// Config validates the flags, and applies the variables and defaults. The first call may ask for a
// password, and connect in order to choose the login.
func (f *ClusterFlags) Config(cmd *cobra.Command) (admin.Config, error) {
	if f.resolved == nil {
		cfg, err := f.resolve(cmd)
		f.resolved, f.failure = &cfg, err
	}
	return *f.resolved, f.failure
}

// settingsError names the file of the client properties, if there is one.
func (f *ClusterFlags) settingsError(err error) error {
	switch {
	case f.File == "":
		return Usage(err)
	case f.CommandConfig == "":
		return Usagef("%s: %w", f.File, err)
	}
	return Usagef("--command-config %s: %w", f.File, err)
}

func (f *ClusterFlags) resolve(cmd *cobra.Command) (cfg admin.Config, err error) {
	cfg = admin.Config{
		Properties: make(map[string]string),
		Timeout:    f.Timeout, Wait: f.Wait || cmd.Flags().Changed("timeout"), KafkaOpts: os.Getenv("KAFKA_OPTS"), ReadLimit: cmp.Or(f.ReadLimit, DefaultReadLimit),
		OnDelay: func(reason error) { fmt.Fprintln(cmd.ErrOrStderr(), "klamm: still trying:", reason) },
	}
	if f.Timeout <= 0 {
		return cfg, Usagef("--timeout must be positive, got %v", f.Timeout)
	}
	profile, err := f.chooseFile(cmd)
	if err != nil {
		return cfg, err
	}
	if f.File != "" {
		var ignored []string
		if cfg.Properties, ignored, err = config.ReadClient(f.File, os.Environ()); err != nil {
			return cfg, Usagef("--command-config: %w", err)
		}
		WarnOfIgnored(cmd, f.File, ignored)
		clientfile.Properties(cfg.Properties).Unalias()
	}
	if err := f.chooseAddresses(cmd, &cfg, profile != ""); err != nil {
		return cfg, err
	}
	f.name = strings.Join(slices.Concat(cfg.Servers, cfg.Controllers), ",")
	if profile != "" {
		f.name += " (profile " + profile + ")"
	}
	f.Profile = profile
	if f.NoLogin {
		return cfg, f.removeLogin(cmd, cfg.Properties)
	}
	err = f.logIn(cmd, &cfg, profile != "")
	return cfg, err
}

// chooseFile finds the client properties, and returns the name of their profile, if any. A flag
// overrides both variables, and the default profile applies only if neither names a cluster or a file.
func (f *ClusterFlags) chooseFile(cmd *cobra.Command) (profile string, err error) {
	profile = f.profile
	switch {
	case cmd.Flags().Changed("profile") && f.CommandConfig != "":
		return "", Usagef("%s takes one of --profile and --command-config", cmd.CommandPath())
	case cmd.Flags().Changed("profile"):
	case !NamesCluster(cmd) && !f.Given() && f.CommandConfig == "" && overridingVariable() == "" && defaultProfile() != "":
		profile = defaultProfile()
		if name := emptySetting(cmd); name != "" {
			return "", Usagef("%s is empty, and may have been meant to name another cluster than the default profile %s; give it a value, remove it, or pass --profile", name, profile)
		}
	case f.CommandConfig != "" || os.Getenv(ProfileVariable) == "":
		f.File = cmp.Or(f.CommandConfig, os.Getenv(CommandConfigVariable))
		return "", nil
	case os.Getenv(ServerVariable)+os.Getenv(CommandConfigVariable) != "":
		return "", Usagef("%s is set together with %s or %s, which may name another cluster; unset one", ProfileVariable, ServerVariable, CommandConfigVariable)
	default:
		profile = os.Getenv(ProfileVariable)
	}
	f.File, err = existingProfile(profile)
	return profile, err
}

// emptySetting returns a flag or variable for the cluster that is there without a value, as after a
// mistake in a script.
func emptySetting(cmd *cobra.Command) string {
	if cmd.Flags().Changed("command-config") {
		return "--command-config"
	}
	for _, name := range []string{ProfileVariable, CommandConfigVariable, ServerVariable} {
		if value, set := os.LookupEnv(name); set && value == "" {
			return name
		}
	}
	return ""
}

// chooseAddresses prefers an address flag, then a file that a flag names, then the variable, and
// then a file that a variable names.
func (f *ClusterFlags) chooseAddresses(cmd *cobra.Command, cfg *admin.Config, isProfile bool) (err error) {
	servers, controllers := cfg.Properties["bootstrap.servers"], cfg.Properties["bootstrap.controllers"]
	fileDecides := isProfile || f.CommandConfig != "" || os.Getenv(ServerVariable) == ""
	switch {
	case len(f.servers) > 0 && len(f.controllers) > 0:
		return Usagef("%s takes one of --bootstrap-server and --bootstrap-controller", cmd.CommandPath())
	case len(f.controllers) > 0:
		cfg.Controllers, err = ParseAddresses("--bootstrap-controller", f.controllers)
	case cmd.Flags().Changed("bootstrap-server"):
		// An empty shell variable must not select the default cluster.
		cfg.Servers, err = ParseAddresses("--bootstrap-server", f.servers)
	case namesControllers(cmd):
		_, err = ParseAddresses("--bootstrap-controller", nil)
	case fileDecides && servers == "" && controllers != "":
		cfg.Controllers, err = ParseAddresses(f.File+": bootstrap.controllers", SplitAddresses(controllers))
	case fileDecides && (servers != "" || isProfile):
		cfg.Servers, err = ParseAddresses(f.File+": bootstrap.servers", SplitAddresses(servers))
	default:
		cfg.Servers, err = ParseAddresses(ServerVariable, strings.Split(cmp.Or(os.Getenv(ServerVariable), defaultServer), ","))
	}
	return err
}

// SplitAddresses reads a list as Kafka's clients do, which allow spaces and a protocol.
func SplitAddresses(list string) []string {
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

// WarnOfIgnored warns of the keys in a file of client properties that have no effect.
func WarnOfIgnored(cmd *cobra.Command, file string, keys []string) {
	named := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !keyName().MatchString(key) })
	if others := len(keys) - len(named); others > 0 {
		named = append(named, fmt.Sprint(others, " malformed line(s)"))
	}
	if len(named) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "klamm: warning: %s: these keys have no effect on klamm's commands: %s\n", file, strings.Join(named, ", "))
	}
}

// VariableNamesCluster reports whether the environment or the default profile chooses a cluster.
func VariableNamesCluster() bool {
	return os.Getenv(ServerVariable)+os.Getenv(ProfileVariable)+defaultProfile() != ""
}

// ParseAddresses validates a list of HOST:PORT. Its errors name the source, which is a flag, a variable or a key.
func ParseAddresses(source string, texts []string) (addresses []string, _ error) {
	if len(texts) == 0 {
		return nil, Usagef("%s is empty; expected HOST:PORT", source)
	}
	for _, text := range texts {
		if strings.HasPrefix(text, ":") {
			text = "localhost" + text
		}
		address, err := config.ParseAddress(text)
		if err != nil {
			return nil, Usagef("%s: %w", source, err)
		}
		addresses = append(addresses, address)
	}
	return addresses, nil
}

// WithClient passes a client of the cluster to the callback, and closes it afterwards.
func (f *ClusterFlags) WithClient(cmd *cobra.Command, do func(context.Context, *admin.Client) error) error {
	cfg, err := f.Config(cmd)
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

// WithClientWithin is WithClient for a command with --wait. The limit also applies to choosing the login, which
// needs the cluster, and the callback gets the remaining time. A limit of 0 is passed on unchanged.
func (f *ClusterFlags) WithClientWithin(
	cmd *cobra.Command, limit time.Duration, do func(ctx context.Context, c *admin.Client, remaining time.Duration) error,
) error {
	f.waitLimit = limit
	return f.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
		return do(ctx, c, remainingWait(limit, f.loginTime))
	})
}

// remainingWait subtracts only whole seconds, so that messages repeat the limit as the user gave it after a quick
// login. After a late login, it leaves enough time for one check to report the cluster's problems.
func remainingWait(limit, elapsed time.Duration) time.Duration {
	return max(limit-elapsed.Truncate(time.Second), min(limit, time.Second))
}

// Query runs one operation and shows its result.
func Query[T any](cmd *cobra.Command, flags *ClusterFlags, ask func(*admin.Client, context.Context) (T, error), print func(io.Writer, T) error) error {
	return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
		result, err := ask(c, ctx)
		if err != nil {
			return err
		}
		return Show(cmd, flags, result, print)
	})
}

// NamesCluster reports whether the command line has an address or a profile, even an empty one.
func NamesCluster(cmd *cobra.Command) bool {
	return cmd.Flags().Changed("bootstrap-server") || namesControllers(cmd) || cmd.Flags().Changed("profile")
}
