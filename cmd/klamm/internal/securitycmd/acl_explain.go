package securitycmd

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/netip"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/termsafe"
)

func newACLExplainCommand() *cobra.Command {
	var (
		flags cli.ClusterFlags
		node  cli.NodeFlags
		host  string
	)
	explain := &cobra.Command{
		Use:   "explain PRINCIPAL OPERATION RESOURCE",
		Short: "Show whether an operation is allowed, and which rule decides",
		Long: `Evaluate the ACLs of a running klamm or Kafka cluster for one operation.

RESOURCE is cluster, or TYPE:NAME with the type topic, group, transactional-id,
delegation-token or user. Nodes do not reveal super.users and
allow.everyone.if.no.acl.found, so give a node's server.properties with --config.

The exit code is 0 if the operation is allowed, and 1 if it is denied.`,
		Example: `  klamm acl explain User:alice write topic:orders --bootstrap-server localhost:9092
  klamm acl explain User:bob alter cluster --host 10.0.0.7 --config server.properties --bootstrap-server localhost:9092`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 3 {
				return cli.Usagef("%s takes PRINCIPAL, OPERATION and RESOURCE; see %[1]s --help", cmd.CommandPath())
			}
			q, err := parseACLQuestion(args[0], args[1], args[2], host)
			if err != nil {
				return err
			}
			if node.Given() {
				cfg, err := node.Load(cmd)
				if err != nil {
					return err
				}
				q.Authorizer = &auth.Authorizer{SuperUsers: cfg.Authorization.SuperUsers, AllowIfNoACL: cfg.Authorization.AllowIfNoACL}
			}
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				result, err := c.ExplainACL(ctx, q)
				if err != nil {
					return err
				}
				if err := printACLExplanation(cmd.OutOrStdout(), result, flags.JSON); err != nil || result.Allowed {
					return err
				}
				return cli.ExitCode(1)
			})
		},
	}
	flags.Register(explain)
	flags.RegisterControllers(explain)
	node.Register(explain)
	explain.Flags().StringVar(&host, "host", "", "IP address of the client")
	return explain
}

func parseACLQuestion(principal, operation, resource, host string) (q admin.ACLQuestion, err error) {
	if q.Client.Principal, err = parsePrincipal(principal); err != nil {
		return q, err
	}
	if q.Operation, err = parseACLOperation(operation, kmsg.ACLOperationRead); err != nil {
		return q, err
	}
	if q.Type, q.Name, err = parseACLResource(resource); err != nil {
		return q, err
	}
	if q.Client.Address, err = netip.ParseAddr(host); err != nil && host != "" {
		return q, cli.Usagef("--host %q is not an IP address; ACLs never match host names", host)
	}
	return q, nil
}

func printACLExplanation(out io.Writer, e admin.ACLExplanation, asJSON bool) error {
	if asJSON {
		return json.NewEncoder(out).Encode(e)
	}
	verdict := "DENIED"
	if e.Allowed {
		verdict = "ALLOWED"
	}
	lines := []string{fmt.Sprintf("%s: %s %s on %s", verdict, e.Principal, e.Operation, e.Resource), "Rule: " + e.Rule}
	for _, assumption := range e.Assumptions {
		lines = append(lines, "Assuming that "+assumption)
	}
	if len(e.ACLs) > 0 {
		lines = append(lines, "ACLs of the resource:")
	}
	for _, acl := range e.ACLs {
		lines = append(lines, "  "+acl)
	}
	for _, line := range lines {
		if _, err := fmt.Fprintln(out, termsafe.Line(line)); err != nil {
			return err
		}
	}
	return nil
}
