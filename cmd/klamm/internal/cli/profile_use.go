package cli

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/security/clientfile"
)

// defaultProfilePath is the file with the name of the default profile.
func defaultProfilePath() (string, error) {
	dir, err := profilesDir()
	return filepath.Join(dir, "default"), err
}

// defaultProfile returns "" if there is none, as for a user without a configuration directory.
func defaultProfile() string {
	path, err := defaultProfilePath()
	if err != nil {
		return ""
	}
	name, _ := os.ReadFile(path) // a container's user may not enter the directory
	return strings.TrimSpace(string(name))
}

// setDefaultProfile removes the default for an empty name.
func setDefaultProfile(name string) error {
	path, err := defaultProfilePath()
	if err != nil {
		return err
	}
	if name != "" {
		return writePrivate(path, name+"\n")
	}
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// overridingVariable returns a variable that is set, and keeps the default profile from applying.
func overridingVariable() string {
	for _, name := range []string{ProfileVariable, CommandConfigVariable, ServerVariable} {
		if os.Getenv(name) != "" {
			return name
		}
	}
	return ""
}

func newProfileUseCommand() *cobra.Command {
	var flags ClusterFlags
	var none bool
	cmd := &cobra.Command{
		Use:   "use PROFILE",
		Short: "Make a profile the default",
		Long: `Make a profile the default of all commands, in every shell. A command ignores the default if its
flags or variables name a cluster or a file of client properties. The profile's password therefore
never goes to another address.`,
		Example: `  klamm profile use prod
  klamm profile use --none`,
		ValidArgsFunction: CompleteFirst(completeProfiles),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 || none == (len(args) == 1) {
				return Usagef("%s takes a profile, or --none", cmd.CommandPath())
			}
			if none {
				if err := setDefaultProfile(""); err != nil {
					return err
				}
				return flags.Report(cmd, "unset", "profile", "default")
			}
			_, err := existingProfile(args[0])
			if err == nil {
				err = setDefaultProfile(args[0])
			}
			if err != nil {
				return err
			}
			if name := overridingVariable(); name != "" {
				Warnf(cmd, "%s is set, and overrides the default profile in this shell", name)
			}
			return flags.Report(cmd, "using", "profile", args[0])
		},
	}
	flags.registerJSON(cmd)
	cmd.Flags().BoolVar(&none, "none", false, "use no profile by default")
	return cmd
}

// profileDetails is a profile without its secrets.
type profileDetails struct {
	Name       string            `json:"name"`
	File       string            `json:"file"`
	Default    bool              `json:"default"`
	Properties map[string]string `json:"properties"`
}

func newProfileShowCommand() *cobra.Command {
	var flags ClusterFlags
	cmd := &cobra.Command{
		Use: "show [PROFILE]", Short: "Show a profile, or the one in use, without its secrets", Example: `  klamm profile show prod`,
		ValidArgsFunction: CompleteFirst(completeProfiles),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := os.Getenv(ProfileVariable)
			switch variable := overridingVariable(); {
			case len(args) > 1:
				return WrongArgs(cmd)
			case len(args) == 1:
				name = args[0]
			case name != "":
			case variable != "":
				return Usagef("no profile is in use, because %s is set; name one", variable)
			default:
				if name = defaultProfile(); name == "" {
					return Usagef("no profile is in use; name one of klamm profile list")
				}
			}
			path, err := existingProfile(name)
			if err != nil {
				return err
			}
			values, err := config.ReadVerbatim(path)
			if err != nil {
				return err
			}
			maps.DeleteFunc(values, func(key, _ string) bool { return !keyName().MatchString(key) && !config.IsClientKey(key) })
			return Show(cmd, &flags, profileDetails{name, path, name == defaultProfile(), clientfile.Properties(values).WithoutSecrets()}, printProfile)
		},
	}
	flags.registerJSON(cmd)
	return cmd
}

func printProfile(w io.Writer, p profileDetails) error {
	if p.Default {
		p.Name += " (the default)"
	}
	fmt.Fprintf(w, "Profile %s in %s\n\n", p.Name, p.File)
	table := NewTable(w, "KEY", "VALUE")
	for _, key := range slices.Sorted(maps.Keys(p.Properties)) {
		table.Row(key, p.Properties[key])
	}
	return table.Flush()
}
