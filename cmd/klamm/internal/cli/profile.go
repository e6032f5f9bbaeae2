package cli

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/internal/decode"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/textfile"
	"github.com/klamm/klamm/internal/security/clientfile"
)

const profileSuffix = ".properties"

var profileName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[[:alnum:]][\w.-]*$`) })

// profilesDir is klamm/profiles in the user's configuration directory.
func profilesDir() (string, error) {
	dir, err := os.UserConfigDir()
	return filepath.Join(dir, "klamm", "profiles"), err
}

func profilePath(name string) (string, error) {
	if !profileName().MatchString(name) {
		return "", Usagef("%q is not a profile name; it has letters, digits, dots, underscores and hyphens", name)
	}
	dir, err := profilesDir()
	return filepath.Join(dir, name+profileSuffix), err
}

func existingProfile(name string) (string, error) {
	path, err := profilePath(name)
	if err == nil && !PathExists(path) {
		err = Usagef("there is no profile %q; klamm profile list shows the profiles", name)
	}
	return path, err
}

// NewProfileCommand returns the command klamm profile.
func NewProfileCommand() *cobra.Command {
	return Group("profile", "Keep the addresses and credentials of clusters",
		newProfileListCommand(), newProfileShowCommand(), newProfileSetCommand(), newProfileUseCommand(), newProfileDeleteCommand())
}

// profileSummary is a profile in a list, without its secrets.
type profileSummary struct {
	Name     string `json:"name"`
	Servers  string `json:"servers"`
	Protocol string `json:"protocol"`
	File     string `json:"file"`
	Default  bool   `json:"default"`
}

func listProfiles() ([]profileSummary, error) {
	dir, err := profilesDir()
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	all := []profileSummary{}
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Name(), profileSuffix); ok {
			path := filepath.Join(dir, e.Name())
			values, readErr := config.ReadVerbatim(path)
			all, err = append(all, profileSummary{name, values["bootstrap.servers"], values["security.protocol"], path, name == defaultProfile()}), errors.Join(err, readErr)
		}
	}
	return all, err
}

func completeProfiles(*cobra.Command, []string, string) (names []string, _ cobra.ShellCompDirective) {
	profiles, _ := listProfiles() // completion shows no errors
	for _, p := range profiles {
		names = append(names, p.Name)
	}
	return slices.DeleteFunc(names, func(name string) bool { return !profileName().MatchString(name) }), cobra.ShellCompDirectiveNoFileComp
}

func newProfileListCommand() *cobra.Command {
	var flags ClusterFlags
	cmd := &cobra.Command{
		Use: "list", Short: "List the profiles", Example: `  klamm profile list`, Args: NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			profiles, err := listProfiles()
			return errors.Join(err, Show(cmd, &flags, profiles, func(w io.Writer, profiles []profileSummary) error {
				table := NewTable(w, "PROFILE", "SERVERS", "PROTOCOL", "FILE", "DEFAULT")
				for _, p := range profiles {
					table.Row(p.Name, p.Servers, p.Protocol, p.File, map[bool]string{true: "yes"}[p.Default])
				}
				return table.Flush()
			}))
		},
	}
	flags.registerJSON(cmd)
	return cmd
}

func newProfileSetCommand() *cobra.Command {
	var flags ClusterFlags
	var from string
	var unset []string
	cmd := &cobra.Command{
		Use:   "set PROFILE [KEY=VALUE...]",
		Short: "Create a profile, or change it",
		Long: `Create a profile, or change some of its keys. A profile is a file of Kafka's client
properties that only you can read. It needs bootstrap.servers. The keys are those of Java or
of librdkafka; docs/reference/commands.md#client-properties lists them. The command checks their
values without connecting.

With --username, the command asks for the password, or takes --password-file. If the profile has
no password, each command takes $` + PasswordVariable + `, or asks each time.

Any command then takes --profile, or $` + ProfileVariable + `. klamm profile use sets a default.`,
		Example: `  klamm profile set dev bootstrap.servers=localhost:9092
  klamm profile set test bootstrap.servers=broker1:9092 --username alice
  klamm profile set prod --from admin.properties bootstrap.servers=broker1:9092,broker2:9092`,
		ValidArgsFunction: CompleteFirst(completeProfiles),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return WrongArgs(cmd)
			}
			changes, err := ParseConfigChanges(args[1:], unset)
			if err != nil {
				return err
			}
			if err := setProfile(cmd, args[0], from, changes, &flags.login); err != nil {
				return err
			}
			return flags.Report(cmd, "saved", "profile", args[0])
		},
	}
	flags.registerJSON(cmd)
	flags.login.register(cmd)
	cmd.Flags().Lookup("username").Usage = "user to log in as; the password is asked for"
	cmd.Flags().StringVar(&from, "from", "", "file of client properties to copy")
	cmd.Flags().StringSliceVar(&unset, "unset", nil, "keys to remove")
	return cmd
}

// setProfile applies a file, then changes, in which nil removes a key, and then the flags.
func setProfile(cmd *cobra.Command, name, from string, changes map[string]*string, login *loginFlags) error {
	path, err := profilePath(name)
	if err != nil {
		return err
	}
	values, err := config.ReadVerbatim(path)
	if errors.Is(err, fs.ErrNotExist) {
		values = make(map[string]string)
	} else if err != nil {
		return err
	}
	added := make(map[string]string)
	if from != "" {
		if added, err = config.ReadVerbatim(from); err != nil {
			return Usagef("--from: %w", err)
		}
		WarnOfIgnored(cmd, from, slices.DeleteFunc(slices.Sorted(maps.Keys(added)), config.IsClientKey))
		maps.DeleteFunc(added, func(key, _ string) bool { return !config.IsClientKey(key) })
		clientfile.Properties(added).Unalias()
	}
	for key, value := range changes {
		key = clientfile.UsualKey(key)
		if value == nil {
			_, saved := values[key]
			if _, copied := added[key]; !saved && !copied {
				return Usagef("--unset: profile %s has no key %q", name, key)
			}
			delete(added, key)
			delete(values, key)
			continue
		}
		if !config.IsClientKey(key) {
			return Usagef("%s is not a client property that klamm uses; see docs/reference/commands.md#client-properties", key)
		}
		added[key] = *value
	}
	saved := maps.Clone(values)
	removeOverriding(values, added)
	maps.Copy(values, added)
	if err := login.apply(cmd, values); err != nil {
		return err
	}
	if password := changes[clientfile.PasswordKey]; password != nil && values[clientfile.PasswordKey] == "" {
		values[clientfile.PasswordKey] = *password // it is that of --username
	}
	if err := checkProfile(values, saved); err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(added)) {
		for _, other := range clientfile.Properties(values).Overriding(key) {
			// A copied file may have both forms.
			if values[key] != "" && (changes[key] != nil || added[other] == "") {
				return Usagef("%s would have no effect beside %s; add --unset %s, or change a login with --username", key, other, other)
			}
		}
	}
	isNew := added[clientfile.PasswordKey]+login.password+login.passwordFile != "" && values[clientfile.PasswordKey] != ""
	if login.user != "" && !isNew {
		if err := askForProfile(cmd, login.user, values); err != nil {
			return err
		}
	}
	if err := writePrivate(path, profileText(values)); err != nil {
		return err
	}
	if err := tryProfile(path); err != nil {
		Warnf(cmd, "profile %s cannot be used as it is: %v", name, err)
	}
	return nil
}

// removeOverriding lets a new user or certificate replace the saved one, whose form would win.
func removeOverriding(values clientfile.Properties, added map[string]string) {
	for key, value := range added {
		if value != "" && (key == clientfile.UserKey || !strings.HasPrefix(key, "sasl.")) {
			for _, other := range values.Overriding(key) {
				delete(values, other)
			}
		}
	}
}

// askForProfile replaces the password. Without a terminal, a saved one stays.
func askForProfile(cmd *cobra.Command, user string, values map[string]string) error {
	password, err := askPassword(cmd, "Password of "+user+" (leave it empty to be asked each time): ")
	switch {
	case errors.Is(err, errNoTerminal):
		if values[clientfile.PasswordKey] != "" {
			Warnf(cmd, "there is no terminal, so the saved password of %s stays; --password-file replaces it", user)
		}
	case err != nil:
		return err
	case password == "":
		delete(values, clientfile.PasswordKey)
	default:
		values[clientfile.PasswordKey] = password
	}
	return nil
}

// checkProfile refuses wrong values, and makes new paths absolute, because a profile is used from any directory.
func checkProfile(values clientfile.Properties, saved map[string]string) error {
	for key, value := range values {
		if value == saved[key] || !clientfile.IsPath(key, value) {
			continue
		}
		path, err := filepath.Abs(strings.TrimSpace(value))
		if err == nil {
			_, err = os.Stat(path)
		}
		if err != nil {
			return Usagef("%s: %w", key, err)
		}
		values[key] = path
	}
	if err := values.Check(); err != nil {
		return Usage(err)
	}
	if url := values[decode.URLKey]; url != saved[decode.URLKey] && !config.HasReference(url) {
		if _, err := decode.New(map[string]string{decode.URLKey: url}); err != nil {
			return Usagef("%s: %w", decode.URLKey, err)
		}
	}
	_, err := ParseAddresses("bootstrap.servers", SplitAddresses(values["bootstrap.servers"]))
	return err
}

// tryProfile does what a command does before it connects. A failure does not keep the profile from
// being saved, because a script may set the keys one by one.
func tryProfile(path string) error {
	values, _, err := config.ReadClient(path, os.Environ())
	if err != nil {
		return err
	}
	p, kafkaOpts := clientfile.Properties(values), os.Getenv("KAFKA_OPTS")
	if err := p.Translate(kafkaOpts); err != nil {
		return err
	}
	if hasUser(p) { // what is missing is chosen or asked for later
		for key, value := range map[string]string{clientfile.ProtocolKey: "SASL_SSL", clientfile.MechanismKey: "PLAIN", clientfile.PasswordKey: "-"} {
			p[key] = cmp.Or(p[key], value)
		}
	}
	c, err := admin.New(admin.Config{Servers: []string{defaultServer}, Properties: p, KafkaOpts: kafkaOpts})
	if err != nil {
		return err
	}
	c.Close()
	_, err = newDecoder(p)
	return err
}

var propertyEscapes = strings.NewReplacer(`\`, `\\`, "\n", `\n`, "\r", `\r`)

func profileText(values map[string]string) string {
	// Package config would otherwise read librdkafka's keys as kcat does.
	text := textfile.EscapesNote + ", as in Java's properties.\n"
	for _, key := range slices.Sorted(maps.Keys(values)) {
		value := propertyEscapes.Replace(values[key])
		if strings.TrimLeft(value, " \t\f") != value {
			value = `\` + value
		}
		text += key + "=" + value + "\n"
	}
	return text
}

// writePrivate replaces a file by one that only its owner can read.
func writePrivate(path, text string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), "new-") // with mode 0600
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	_, err = f.WriteString(text)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}

func newProfileDeleteCommand() *cobra.Command {
	var flags ClusterFlags
	cmd := &cobra.Command{
		Use: "delete PROFILE", Short: "Delete a profile", Example: `  klamm profile delete dev --yes`,
		Args: OneArg("profile"), ValidArgsFunction: CompleteFirst(completeProfiles),
		RunE: func(cmd *cobra.Command, args []string) error {
			path, err := existingProfile(args[0])
			if err == nil {
				err = flags.Approve(cmd, "Delete %s, with its credentials?", path)
			}
			if err == nil && args[0] == defaultProfile() {
				err = setDefaultProfile("")
			}
			if err == nil {
				err = os.Remove(path)
			}
			if err != nil {
				return err
			}
			return flags.Report(cmd, "deleted", "profile", args[0])
		},
	}
	flags.registerJSON(cmd)
	flags.registerYes(cmd)
	return cmd
}
