package main

import (
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

// unknownVersion is the value of version in a binary that the Makefile did not stamp.
const unknownVersion = "unknown"

func init() {
	if info, ok := debug.ReadBuildInfo(); ok && version == unknownVersion {
		version = moduleVersion(info)
	}
}

// moduleVersion returns the version that the go command recorded: a tag or a
// pseudo-version after go install, or after go build in a clone.
func moduleVersion(info *debug.BuildInfo) string {
	if v := info.Main.Version; v != "" && v != "(devel)" {
		return v
	}
	return unknownVersion
}

// versionInfo is the output of klamm version --json.
type versionInfo struct {
	Version string `json:"version"`
	Go      string `json:"go"`
	OS      string `json:"os"`
	Arch    string `json:"arch"`
}

func currentVersion() versionInfo {
	return versionInfo{Version: version, Go: runtime.Version(), OS: runtime.GOOS, Arch: runtime.GOARCH}
}

func (v versionInfo) String() string {
	return fmt.Sprintf("klamm %s (%s, %s/%s)", v.Version, v.Go, v.OS, v.Arch)
}

// addVersionFlag makes --version print what klamm version prints.
func addVersionFlag(root *cobra.Command) {
	asked := root.Flags().Bool("version", false, "print the version")
	help := root.RunE
	root.RunE = func(cmd *cobra.Command, args []string) error {
		if !*asked {
			return help(cmd, args)
		}
		_, err := fmt.Fprintln(cmd.OutOrStdout(), currentVersion())
		return err
	}
}

func newVersionCommand() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "version",
		Short:   "Print the version",
		Example: "  klamm version\n  klamm version --json",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if asJSON {
				return cli.WriteJSON(cmd.OutOrStdout(), currentVersion())
			}
			_, err := fmt.Fprintln(cmd.OutOrStdout(), currentVersion())
			return err
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the result as JSON")
	return cmd
}
