package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/config"
)

// clusterOf returns the name that a question would have, or the error, and the warnings.
func clusterOf(t *testing.T, line string) string {
	t.Helper()
	var flags cli.ClusterFlags
	var out strings.Builder
	cmd := &cobra.Command{}
	cmd.SetErr(&out)
	flags.Register(cmd)
	if err := cmd.ParseFlags(strings.Fields(line)); err != nil {
		t.Fatal(err)
	}
	if _, err := flags.Config(cmd); err != nil {
		return err.Error()
	}
	cmd.SetContext(t.Context())
	cmd.SetIn(io.MultiReader())
	flags.Confirm(cmd, "Go on?")
	return out.String()
}

func profileFile(t *testing.T, name string) string {
	t.Helper()
	dir, err := os.UserConfigDir()
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, "klamm", "profiles", name+".properties")
}

func TestFlagsOverrideVariablesInNamingTheCluster(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("HOME", dir)
	t.Setenv("XDG_CONFIG_HOME", dir)
	file := filepath.Join(dir, "prod.properties")
	if err := os.WriteFile(file, []byte("bootstrap.servers=SSL://file:1, file:2\nsecurity.protocl=SSL\nacks=all\nssl.key.password=\\ a\\\\b"), 0o600); err != nil {
		t.Fatal(err)
	}
	expectOutput(t, []string{"profile", "set", "prod", "--from", file, "bootstrap.servers=saved:1"}, 0, "saved profile prod", "acks, security.protocl")
	expectOutput(t, []string{"profile", "set", "prod", "security.protocl=SSL"}, 2, "not a client property")
	expectOutput(t, []string{"profile", "set", "prod", "--unset", "ssl.key.pasword"}, 2, "has no key")
	expectOutput(t, []string{"profile", "set", "empty"}, 2, "bootstrap.servers is empty")
	expectOutput(t, []string{"profile", "set", "../prod"}, 2, "not a profile name")
	expectOutput(t, []string{"profile", "list"}, 0, "prod", "saved:1")
	path := profileFile(t, "prod")
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the profile is %v, %v", info, err)
	}
	if values, err := config.ReadVerbatim(path); err != nil || values["ssl.key.password"] != ` a\b` {
		t.Errorf("the profile has %q, %v", values, err)
	}

	for _, test := range []struct{ server, config, profile, line, want string }{
		{line: "--command-config " + file, want: "no effect on klamm's commands: acks, security.protocl\n\nCluster file:1,file:2\nGo on?"},
		{server: "env:1", line: "--command-config " + file, want: "Cluster file:1,file:2\n"},
		{server: "env:1", config: file, want: "Cluster env:1\n"},
		{config: file, want: "Cluster file:1,file:2\n"},
		{line: "-b flag:1 --command-config " + file, want: "Cluster flag:1\n"},
		{server: "env:1", config: file, line: "--profile prod", want: "Cluster saved:1 (profile prod)\n"},
		{profile: "prod", want: "Cluster saved:1 (profile prod)\n"},
		{profile: "prod", server: "env:1", want: "unset one"},
		{line: "--profile prd", want: `there is no profile "prd"`},
		{line: "--profile=", want: "not a profile name"},
	} {
		t.Setenv(cli.ServerVariable, test.server)
		t.Setenv(cli.CommandConfigVariable, test.config)
		t.Setenv(cli.ProfileVariable, test.profile)
		if got := clusterOf(t, test.line); !strings.Contains(got, test.want) {
			t.Errorf("%+v: got %q", test, got)
		}
	}
	expectOutput(t, []string{"profile", "delete", "prod", "-y"}, 0, "deleted profile prod")
	expectOutput(t, []string{"profile", "delete", "prod", "-y"}, 2, "there is no profile")
}
