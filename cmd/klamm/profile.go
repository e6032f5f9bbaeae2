package main

import (
	"errors"
	"fmt"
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

	"github.com/klamm/klamm/config"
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
		return "", usagef("%q is not a profile name; it has letters, digits, dots, underscores and hyphens", name)
	}
	dir, err := profilesDir()
	return filepath.Join(dir, name+profileSuffix), err
}

func existingProfile(name string) (string, error) {
	path, err := profilePath(name)
	if err == nil && !pathExists(path) {
		err = usagef("there is no profile %q; klamm profile list shows the profiles", name)
	}
	return path, err
}

func newProfileCommand() *cobra.Command {
	return group("profile", "Keep the addresses and credentials of clusters", newProfileListCommand(), newProfileSetCommand(), newProfileDeleteCommand())
}

// profileSummary is a profile in a list, without its secrets.
type profileSummary struct {
	Name     string `json:"name"`
	Servers  string `json:"servers"`
	Protocol string `json:"protocol"`
	File     string `json:"file"`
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
			all, err = append(all, profileSummary{name, values["bootstrap.servers"], values["security.protocol"], path}), errors.Join(err, readErr)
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
	var flags clusterFlags
	cmd := &cobra.Command{
		Use: "list", Short: "List the profiles", Example: `  klamm profile list`, Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			profiles, err := listProfiles()
			return errors.Join(err, show(cmd, &flags, profiles, func(w io.Writer, profiles []profileSummary) error {
				table := newTable(w, "PROFILE", "SERVERS", "PROTOCOL", "FILE")
				for _, p := range profiles {
					table.row(p.Name, p.Servers, p.Protocol, p.File)
				}
				return table.Flush()
			}))
		},
	}
	flags.registerJSON(cmd)
	return cmd
}

func newProfileSetCommand() *cobra.Command {
	var flags clusterFlags
	var from string
	var unset []string
	cmd := &cobra.Command{
		Use:   "set PROFILE [KEY=VALUE...]",
		Short: "Create a profile, or change it",
		Long: `Create a profile, or change some of its keys. A profile is a file of Kafka's client
properties that only you can read. It needs bootstrap.servers. To keep a password out of the
shell's history, copy it from a file with --from.

Any command then takes --profile, or $` + profileVariable + `.`,
		Example: `  klamm profile set dev bootstrap.servers=localhost:9092
  klamm profile set prod --from admin.properties bootstrap.servers=broker1:9092,broker2:9092`,
		ValidArgsFunction: first(completeProfiles),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return wrongArgs(cmd)
			}
			changes, err := parseConfigChanges(args[1:], unset)
			if err != nil {
				return err
			}
			if err := setProfile(cmd, args[0], from, changes); err != nil {
				return err
			}
			return flags.report(cmd, "saved", "profile", args[0])
		},
	}
	flags.registerJSON(cmd)
	cmd.Flags().StringVar(&from, "from", "", "file of client properties to copy")
	cmd.Flags().StringSliceVar(&unset, "unset", nil, "keys to remove")
	return cmd
}

// setProfile applies a file and then changes, in which nil removes a key.
func setProfile(cmd *cobra.Command, name, from string, changes map[string]*string) error {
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
			return usagef("--from: %w", err)
		}
		warnOfIgnored(cmd, from, slices.DeleteFunc(slices.Sorted(maps.Keys(added)), config.IsClientKey))
		maps.DeleteFunc(added, func(key, _ string) bool { return !config.IsClientKey(key) })
	}
	for key, value := range changes {
		if value == nil {
			_, saved := values[key]
			if _, copied := added[key]; !saved && !copied {
				return usagef("--unset: profile %s has no key %q", name, key)
			}
			delete(added, key)
			delete(values, key)
		} else if added[key] = *value; !config.IsClientKey(key) {
			return usagef("%s is not a client property that klamm uses; see docs/cli.md", key)
		}
	}
	for key, value := range added {
		// The profile is used from any directory.
		if strings.HasSuffix(key, ".location") && value != "" && !strings.Contains(value, "${") {
			if value, err = filepath.Abs(value); err != nil {
				return err
			}
		}
		values[key] = value
	}
	if _, err := parseAddresses("bootstrap.servers", splitAddresses(values["bootstrap.servers"])); err != nil {
		return err
	}
	return writeProfile(path, values)
}

var propertyEscapes = strings.NewReplacer(`\`, `\\`, "\n", `\n`, "\r", `\r`)

func writeProfile(path string, values map[string]string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), "new-") // with mode 0600
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	for _, key := range slices.Sorted(maps.Keys(values)) {
		value := propertyEscapes.Replace(values[key])
		if strings.TrimLeft(value, " \t\f") != value {
			value = `\` + value
		}
		if _, err = fmt.Fprintf(f, "%s=%s\n", key, value); err != nil {
			break
		}
	}
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}

func newProfileDeleteCommand() *cobra.Command {
	var flags clusterFlags
	cmd := &cobra.Command{
		Use: "delete PROFILE", Short: "Delete a profile", Example: `  klamm profile delete dev --yes`,
		Args: oneArg("profile"), ValidArgsFunction: first(completeProfiles),
		RunE: func(cmd *cobra.Command, args []string) error {
			path, err := existingProfile(args[0])
			if err == nil {
				err = flags.approve(cmd, "Delete %s, with its credentials?", path)
			}
			if err == nil {
				err = os.Remove(path)
			}
			if err != nil {
				return err
			}
			return flags.report(cmd, "deleted", "profile", args[0])
		},
	}
	flags.registerJSON(cmd)
	flags.registerYes(cmd)
	return cmd
}
