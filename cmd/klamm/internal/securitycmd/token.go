package securitycmd

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
)

func newTokenCommand() *cobra.Command {
	return cli.Group("token", "Manage delegation tokens", newTokenCreateCommand(), newTokenListCommand(), newTokenRenewCommand(), newTokenExpireCommand())
}

// tokenUsers reads alice, User:alice or users/alice.
func tokenUsers(texts ...string) (names []string, _ error) {
	for _, text := range texts {
		if text == "" {
			return nil, cli.Usagef("the name of a user is empty")
		}
		names = append(names, grammar.Name(text, "user"))
	}
	return names, nil
}

// checkPeriod refuses what a broker would read as its default, which is the longest period.
func checkPeriod(cmd *cobra.Command, flag string, period time.Duration) error {
	if cmd.Flags().Changed(flag) && period < time.Millisecond {
		return cli.Usagef("--%s must be at least 1ms; omit it for the broker's default", flag)
	}
	return nil
}

func newTokenCreateCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var token admin.NewToken
	cmd := &cobra.Command{
		Use:   "create",
		Short: "Create a delegation token, and print its HMAC",
		Long: `Create a delegation token. A client logs in as the token's owner with SCRAM, with the token's
ID as its user name, the HMAC as its password, and the JAAS option tokenauth=true. Keep the
HMAC secret.

The nodes need delegation.token.secret.key. The command must log in with SASL or a client
certificate, and not with another token.`,
		Example: `  klamm user token create --command-config alice.properties
  klamm user token create --owner batch --renewer scheduler --max-lifetime 2d --json`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if err := checkPeriod(cmd, "max-lifetime", token.MaxLifetime); err != nil {
				return err
			}
			if token.Renewers, err = tokenUsers(token.Renewers...); err != nil {
				return err
			}
			if cmd.Flags().Changed("owner") {
				owner, err := tokenUsers(token.Owner)
				if err != nil {
					return err
				}
				token.Owner = owner[0]
			}
			return cli.Query(cmd, &flags, func(c *admin.Client, ctx context.Context) (admin.Token, error) { return c.CreateToken(ctx, token) }, printToken)
		},
	}
	flags.Register(cmd)
	cmd.Flags().StringVar(&token.Owner, "owner", "", "user that the token logs in as (default: the user that runs the command)")
	cmd.Flags().StringArrayVar(&token.Renewers, "renewer", nil, "further user that may renew and expire the token (repeatable)")
	cli.DurationFlag(cmd, &token.MaxLifetime, "max-lifetime", 0, "how long the token can be renewed (the default and the maximum is delegation.token.max.lifetime.ms)")
	return cmd
}

func printToken(w io.Writer, t admin.Token) error {
	table := cli.NewTable(w)
	table.Row("token", t.ID)
	if t.HMAC != "" {
		table.Row("HMAC", t.HMAC)
	}
	table.Row("owner", t.Owner)
	table.Row("requester", t.Requester)
	table.Row("renewers", strings.Join(t.Renewers, " "))
	table.Row("expires", t.Expires.Format(time.RFC3339))
	table.Row("renewable until", t.MaxExpires.Format(time.RFC3339))
	return table.Flush()
}

func newTokenListCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var withHMACs bool
	cmd := &cobra.Command{
		Use:   "list [USER...]",
		Short: "List delegation tokens",
		Long: `List the delegation tokens that the principal may see. Given users, list only the tokens that
they own, have requested or may renew. The HMACs are passwords, so the command prints them only
with --show-hmac.`,
		Example: `  klamm user token list
  klamm user token list alice --show-hmac --json`,
		RunE: func(cmd *cobra.Command, args []string) error {
			users, err := tokenUsers(args...)
			if err != nil {
				return err
			}
			return cli.Query(cmd, &flags, func(c *admin.Client, ctx context.Context) ([]admin.Token, error) {
				if withHMACs {
					return c.TokensWithHMACs(ctx, users...)
				}
				return c.Tokens(ctx, users...)
			}, func(w io.Writer, tokens []admin.Token) error {
				table := cli.NewTable(w, cli.WithColumns([]any{"TOKEN", "OWNER", "REQUESTER", "RENEWERS", "EXPIRES", "RENEWABLE UNTIL"}, withHMACs, "HMAC")...)
				for _, t := range tokens {
					cells := []any{t.ID, t.Owner, t.Requester, strings.Join(t.Renewers, " "), t.Expires.Format(time.RFC3339), t.MaxExpires.Format(time.RFC3339)}
					table.Row(cli.WithColumns(cells, withHMACs, t.HMAC)...)
				}
				return table.Flush()
			})
		},
	}
	flags.Register(cmd)
	cmd.Flags().BoolVar(&withHMACs, "show-hmac", false, "also print each token's password")
	return cmd
}

func newTokenRenewCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var period time.Duration
	cmd := &cobra.Command{
		Use:   "renew TOKEN",
		Short: "Extend the life of a delegation token",
		Long: `Make a delegation token expire one period from now, but not after its maximum lifetime. TOKEN
is its ID, not its HMAC. The principal must be the token's owner, its requester or a renewer.`,
		Example: `  klamm user token renew 3vZkqKqKTYm0bBvQm9d1Rw --for 12h`,
		Args:    cli.OneArg("token ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkPeriod(cmd, "for", period); err != nil {
				return err
			}
			var before admin.Token
			return cli.Query(cmd, &flags, func(c *admin.Client, ctx context.Context) (_ admin.Token, err error) {
				if before, err = c.Token(ctx, tokenID(args[0])); err != nil {
					return before, err
				}
				return c.RenewToken(ctx, tokenID(args[0]), period)
			}, func(w io.Writer, t admin.Token) error {
				_, err := fmt.Fprintf(w, "renewed token %s until %s, instead of %s\n", t.ID, t.Expires.Format(time.RFC3339), before.Expires.Format(time.RFC3339))
				return err
			})
		},
	}
	flags.Register(cmd)
	cli.DurationFlag(cmd, &period, "for", 0, "period from now (the default and the maximum is delegation.token.expiry.time.ms)")
	return cmd
}

func tokenID(text string) string { return grammar.Name(text, "token", "delegation-token") }

func newTokenExpireCommand() *cobra.Command {
	var flags cli.ClusterFlags
	cmd := &cobra.Command{
		Use:   "expire TOKEN",
		Short: "Revoke a delegation token",
		Long: `Revoke a delegation token, so that nobody can log in with it any more. TOKEN is its ID, not its
HMAC. The principal must be the token's owner, its requester or a renewer. The command shows
the token and asks first, unless --yes is given.`,
		Example: `  klamm user token expire 3vZkqKqKTYm0bBvQm9d1Rw --yes`,
		Args:    cli.OneArg("token ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				token, err := c.Token(ctx, tokenID(args[0]))
				if err != nil {
					return err
				}
				if proceed, err := cli.Preview(cmd, &flags, token, printToken, "Revoke this token?"); !proceed {
					return err
				}
				if _, err := c.ExpireToken(ctx, token.ID); err != nil {
					return err
				}
				return flags.Report(cmd, "expired", "token", token.ID)
			})
		},
	}
	flags.Register(cmd)
	flags.RegisterDryRun(cmd)
	return cmd
}
