package securitycmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/termsafe"
)

// NewUser returns the command klamm user.
func NewUser() *cobra.Command {
	return cli.Group("user", "Manage SCRAM users and delegation tokens",
		newUserListCommand(), newUserSetCommand(), newUserDeleteCommand(), newTokenCommand())
}

func newUserListCommand() *cobra.Command {
	var flags cli.ClusterFlags
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List users and their mechanisms",
		Example: `  klamm user list --command-config admin.properties`,
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Query(cmd, &flags, (*admin.Client).Credentials, printCredentials)
		},
	}
	flags.Register(cmd)
	return cmd
}

func printCredentials(w io.Writer, credentials []admin.Credential) error {
	table := cli.NewTable(w, "USER", "MECHANISM", "ITERATIONS")
	for _, c := range credentials {
		table.Row(c.User, c.Mechanism, c.Iterations)
	}
	return table.Flush()
}

func newUserSetCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var credential admin.Credential
	cmd := &cobra.Command{
		Use:   "set USER",
		Short: "Create a user, or change its password",
		Long: `Create a SCRAM credential, or replace it. On a terminal the command asks for the password.
Otherwise it reads the first line of standard input. A user has a separate credential for
each mechanism. USER is the exact name with which the client logs in, without User:.`,
		Example: `  klamm user set alice
  klamm user set shop --mechanism SCRAM-SHA-256 <shop.password`,
		Args: cli.OneArg("user name"),
		RunE: func(cmd *cobra.Command, args []string) error {
			credential.User = args[0]
			warnOfUserPrefix(cmd, credential.User)
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				password, err := readPassword(cmd)
				if err != nil {
					return err
				}
				made, err := setPassword(ctx, cmd, c, credential, password)
				if err != nil {
					return err
				}
				return flags.ReportChanges(cmd, "set", strings.ToUpper(credential.Mechanism)+" password of", credential.User, []cli.Change{made})
			})
		},
	}
	flags.RegisterSettingPassword(cmd)
	cmd.Flags().StringVar(&credential.Mechanism, "mechanism", "SCRAM-SHA-512", "SCRAM-SHA-256 or SCRAM-SHA-512")
	cmd.Flags().Int32Var(&credential.Iterations, "iterations", 4096, "number of times that the password is hashed, from 4096 to 16384")
	return cmd
}

// setPassword returns whether the credential is new, and warns of another that keeps the old password.
func setPassword(ctx context.Context, cmd *cobra.Command, c *admin.Client, credential admin.Credential, password string) (cli.Change, error) {
	made := cli.Change{Name: "password", Old: cli.NotSet, New: fmt.Sprintf("new, with %d iterations", credential.Iterations)}
	existing, err := c.Credentials(ctx)
	if cli.IsRefusal(err) {
		made.Old = cli.UnknownValue
	} else if err != nil {
		return made, err
	}
	if err := c.SetPassword(ctx, credential, password); err != nil {
		return made, err
	}
	for _, old := range existing {
		switch {
		case old.User != credential.User:
		case strings.EqualFold(old.Mechanism, credential.Mechanism):
			made.Old = fmt.Sprintf("old, with %d iterations", old.Iterations)
		default:
			cli.Warnf(cmd, "user %q also has a %s password, which stays valid; change or delete it with --mechanism %[2]s", old.User, old.Mechanism)
		}
	}
	return made, nil
}

// warnOfUserPrefix is for a name that is stored as it is written. Removing the prefix would let a
// script that creates the user "User:admin" replace the password of admin.
func warnOfUserPrefix(cmd *cobra.Command, text string) {
	if name := grammar.Name(text, "user"); name != text {
		cli.Warnf(cmd, "%q is taken as the user's whole name; for the user %q, omit the prefix", text, name)
	}
}

// readPassword asks twice on a terminal, without an echo.
func readPassword(cmd *cobra.Command) (string, error) {
	in, ok := cmd.InOrStdin().(*os.File)
	if !ok || !term.IsTerminal(int(in.Fd())) {
		line, err := cli.ReadLine(cmd)
		return strings.TrimRight(strings.TrimPrefix(line, "\ufeff"), "\r\n"), err
	}
	// In raw mode Ctrl-C ends the read with an error, so the terminal is always restored.
	state, err := term.MakeRaw(int(in.Fd()))
	if err != nil {
		return "", err
	}
	defer term.Restore(int(in.Fd()), state)
	terminal := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{in, termsafe.Unwrap(cmd.ErrOrStderr())}, "")
	var entered [2]string
	for i, prompt := range []string{"Password: ", "Again: "} {
		if entered[i], err = terminal.ReadPassword(prompt); err != nil {
			return "", errors.New("no password was entered")
		}
	}
	if entered[0] != entered[1] {
		return "", errors.New("the passwords differ; nothing was changed")
	}
	return entered[0], nil
}

func newUserDeleteCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var mechanism string
	cmd := &cobra.Command{
		Use:   "delete USER",
		Short: "Delete a user's credentials",
		Long: `Delete a user's SCRAM credentials. Its ACLs and quotas stay, and so do its open connections
until they authenticate again (connections.max.reauth.ms).`,
		Example: `  klamm user delete alice --yes`,
		Args:    cli.OneArg("user name"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				credentials, err := c.Credentials(ctx)
				if err != nil {
					return err
				}
				user := args[0]
				if !slices.ContainsFunc(credentials, func(c admin.Credential) bool { return c.User == user }) {
					user = grammar.Name(user, "user")
				}
				credentials = slices.DeleteFunc(credentials, func(c admin.Credential) bool {
					return c.User != user || (mechanism != "" && !strings.EqualFold(c.Mechanism, mechanism))
				})
				if len(credentials) == 0 {
					return fmt.Errorf("user %q has no %s credential; klamm user list shows the users", user, cmp.Or(mechanism, "SCRAM"))
				}
				if proceed, err := cli.Preview(cmd, &flags, credentials, printCredentials, "Delete these credentials?"); !proceed {
					return err
				}
				for _, credential := range credentials {
					if err := c.DeleteCredential(ctx, credential); err != nil {
						return err
					}
				}
				return flags.Report(cmd, "deleted", "credentials of", user)
			})
		},
	}
	flags.Register(cmd)
	flags.RegisterDryRun(cmd)
	cmd.Flags().StringVar(&mechanism, "mechanism", "", "delete only the credential of this mechanism")
	return cmd
}
