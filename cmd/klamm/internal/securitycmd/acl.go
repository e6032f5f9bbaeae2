package securitycmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
)

const aclResources = `A principal is User:NAME or users/NAME. RESOURCE is cluster, or TYPE:NAME with the type
topic, group, transactional-id, delegation-token or user. topics/orders equals topic:orders.`

// NewACL returns the command klamm acl.
func NewACL() *cobra.Command {
	return cli.Group("acl", "Manage access control lists", newACLListCommand(), newACLAddCommand(), newACLDeleteCommand(), newACLExplainCommand())
}

// parsePrincipal reads TYPE:NAME, which it never changes, or users/NAME.
func parsePrincipal(text string) (string, error) {
	if strings.Contains(text, ":") {
		return text, nil
	}
	if name := grammar.Name(text, "user"); name != text {
		return "User:" + name, nil
	}
	return "", cli.Usagef("%q is not a principal; expected TYPE:NAME, such as User:alice", text)
}

// parseACLOperation reads an operation that is at least lowest in Kafka's numbering.
func parseACLOperation(text string, lowest kmsg.ACLOperation) (kmsg.ACLOperation, error) {
	op, err := kmsg.ParseACLOperation(text)
	if err != nil || op < lowest {
		return op, cli.Usagef("%q is not an operation; expected read, write, create, delete, alter, describe, cluster-action, "+
			"describe-configs, alter-configs, idempotent-write, create-tokens or describe-tokens", text)
	}
	return op, nil
}

func parseACLResource(text string) (kmsg.ACLResourceType, string, error) {
	kind, name, _ := admin.CutResource(text)
	if kind == "token" { // as klamm metadata prints it
		kind = "delegation-token"
	}
	resourceType, err := kmsg.ParseACLResourceType(kind)
	if resourceType == kmsg.ACLResourceTypeCluster {
		name = auth.ClusterName
	}
	if err != nil || resourceType == kmsg.ACLResourceTypeAny || name == "" {
		return 0, "", cli.Usagef("%q is not a resource; expected cluster, or TYPE:NAME such as topic:orders", text)
	}
	return resourceType, name, nil
}

func newACLListCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var filter admin.ACLFilter
	cmd := &cobra.Command{
		Use:   "list [PRINCIPAL] [RESOURCE]",
		Short: "List ACLs",
		Long: `List all ACLs, or only those of a principal or of a resource. For a resource, the list includes
the rules that match it by a prefix or by *.

` + aclResources + `
An argument such as User:alice is read as a principal. To name that user as a resource, which
governs who may create its tokens, write user:User:alice.`,
		Example: `  klamm acl list User:alice
  klamm acl list topic:orders`,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if len(args) > 0 && filter.Principal == "" {
				if principal, ok := asUser(args[0]); ok {
					filter.Principal, args = principal, args[1:]
				}
			}
			if len(args) > 1 {
				return cli.WrongArgs(cmd)
			}
			// After a principal, User:* and user:NAME are resources.
			if len(args) == 1 && args[0] != "User:*" && !strings.HasPrefix(args[0], "user:") {
				if second, ok := asUser(args[0]); ok {
					return cli.Usagef("%s takes one principal, but got %q and %q; the resource of a user's tokens is user:%[3]s", cmd.CommandPath(), filter.Principal, second)
				}
			}
			if len(args) == 1 {
				filter.ResourceType, filter.ResourceName, err = parseACLResource(args[0])
			}
			if err == nil && filter.Principal != "" {
				filter.Principal, err = parsePrincipal(filter.Principal)
			}
			if err != nil {
				return err
			}
			return cli.Query(cmd, &flags, func(c *admin.Client, ctx context.Context) ([]admin.ACL, error) {
				acls, err := c.ACLs(ctx, filter)
				if err == nil && filter.Principal != "" {
					explainPrincipal(ctx, cmd, c, filter, len(acls))
				}
				return acls, err
			}, printACLs)
		},
	}
	flags.Register(cmd)
	cmd.Flags().StringVar(&filter.Principal, "principal", "", "list only the rules that name this principal")
	return cmd
}

// asUser reads User:alice or users/alice as a principal. A resource of the type user has a whole
// principal or * as its name, so only User:* can be either, and is the principal.
func asUser(text string) (principal string, ok bool) {
	name := grammar.Name(text, "user")
	if name == text || strings.HasPrefix(name, "User:") || (name == "*" && text != "User:*") {
		return "", false
	}
	return "User:" + name, true
}

// explainPrincipal says what the rules that name a principal leave out, and why there may be none.
func explainPrincipal(ctx context.Context, cmd *cobra.Command, c *admin.Client, filter admin.ACLFilter, found int) {
	principal := filter.Principal
	if meant, ok := asUser(principal); ok && meant != principal && found == 0 {
		cli.Warnf(cmd, "no rule names %q; the type of a principal is compared exactly, so write %q", principal, meant)
	}
	if filter.Principal = "User:*"; !strings.HasPrefix(principal, "User:") || principal == filter.Principal {
		return
	}
	if general, _ := c.ACLs(ctx, filter); len(general) > 0 { // the first list has succeeded, and this is only advice
		cli.Warnf(cmd, "%d rule(s) for User:* apply to %s too; klamm acl list 'User:*' shows them", len(general), principal)
	}
}

func printACLs(w io.Writer, acls []admin.ACL) error {
	table := cli.NewTable(w, "PERMISSION", "PRINCIPAL", "HOST", "OPERATION", "RESOURCE TYPE", "PATTERN", "NAME")
	for _, a := range acls {
		table.Row(a.Permission, a.Principal, a.Host, a.Operation, a.ResourceType, a.Pattern, a.ResourceName)
	}
	return table.Flush()
}

// aclFlags are the flags of the commands that name rules.
type aclFlags struct {
	cli.ClusterFlags
	host           string
	deny, prefixed bool
}

func (f *aclFlags) register(cmd *cobra.Command) {
	f.ClusterFlags.Register(cmd)
	cmd.Flags().StringVar(&f.host, "host", "*", "IP address or subnet of the client")
	cmd.Flags().BoolVar(&f.deny, "deny", false, "the rule denies access, and overrides every rule that allows it")
	cmd.Flags().BoolVar(&f.prefixed, "prefixed", false, "the rule covers all names that start with NAME")
}

// rules returns a rule for each operation and resource of the arguments.
func (f *aclFlags) rules(cmd *cobra.Command, args []string) (acls []admin.ACL, err error) {
	if len(args) < 3 {
		return nil, cli.WrongArgs(cmd)
	}
	rule := admin.ACL{Host: f.host, Permission: kmsg.ACLPermissionTypeAllow, Pattern: kmsg.ACLResourcePatternTypeLiteral}
	if rule.Principal, err = parsePrincipal(args[0]); err != nil {
		return nil, err
	}
	if f.deny {
		rule.Permission = kmsg.ACLPermissionTypeDeny
	}
	if f.prefixed {
		rule.Pattern = kmsg.ACLResourcePatternTypePrefixed
	}
	for _, resource := range args[2:] {
		if rule.ResourceType, rule.ResourceName, err = parseACLResource(resource); err != nil {
			return nil, err
		}
		for operation := range strings.SplitSeq(args[1], ",") {
			if rule.Operation, err = parseACLOperation(operation, kmsg.ACLOperationAll); err != nil {
				return nil, err
			}
			acls = append(acls, rule)
		}
	}
	return acls, nil
}

func newACLAddCommand() *cobra.Command {
	var flags aclFlags
	cmd := &cobra.Command{
		Use:   "add PRINCIPAL OPERATION[,OPERATION...] RESOURCE...",
		Short: "Allow or deny operations",
		Long: "Allow a principal some operations on some resources, or forbid them with --deny. The command adds\n" +
			"one rule for each operation and resource. The operation \"all\" matches every operation, and\nthe name * matches every resource of its type.\n\n" + aclResources,
		Example: `  klamm acl add User:alice read topic:orders group:billing
  klamm acl add User:shop write,create topic:shop. --prefixed --host 10.0.0.7`,
		RunE: func(cmd *cobra.Command, args []string) error {
			acls, err := flags.rules(cmd, args)
			for _, a := range acls {
				err = cmp.Or(err, checkMatches(a))
			}
			if err != nil {
				return err
			}
			for _, warning := range aclWarnings(acls) {
				cli.Warnf(cmd, "%s", warning)
			}
			return cli.Query(cmd, &flags.ClusterFlags, func(c *admin.Client, ctx context.Context) ([]admin.ACL, error) {
				return acls, c.AddACLs(ctx, acls)
			}, printACLs)
		},
	}
	flags.register(cmd)
	return cmd
}

// onlyPrincipal reads the arguments of klamm acl delete --all.
func onlyPrincipal(cmd *cobra.Command, args []string) (string, error) {
	if len(args) != 1 || slices.ContainsFunc([]string{"host", "deny", "prefixed"}, cmd.Flags().Changed) {
		return "", cli.Usagef("--all takes only a principal, and excludes --host, --deny and --prefixed")
	}
	return parsePrincipal(args[0])
}

func newACLDeleteCommand() *cobra.Command {
	var flags aclFlags
	var all bool
	cmd := &cobra.Command{
		Use:   "delete PRINCIPAL {OPERATION[,OPERATION...] RESOURCE... | --all}",
		Short: "Delete ACLs",
		Long: `Delete exactly the rules that klamm acl add would add with the same arguments. With --all,
delete every rule that names the principal, including those that deny access. The command
shows the rules and asks first, unless --yes is given.

` + aclResources,
		Example: `  klamm acl delete User:alice read topic:orders --yes
  klamm acl delete User:alice --all --dry-run`,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			var acls []admin.ACL
			var principal string
			if all {
				principal, err = onlyPrincipal(cmd, args)
			} else {
				acls, err = flags.rules(cmd, args)
			}
			if err != nil {
				return err
			}
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				if all {
					if acls, err = c.ACLs(ctx, admin.ACLFilter{Principal: principal}); err != nil {
						return err
					} else if len(acls) == 0 {
						return fmt.Errorf("no rule names %q; klamm acl list shows the rules", principal)
					}
				}
				if proceed, err := cli.Preview(cmd, &flags.ClusterFlags, acls, printACLs, "Delete these rules?"); !proceed {
					return err
				}
				if err := c.DeleteACLs(ctx, acls); err != nil {
					return err
				}
				return cli.Show(cmd, &flags.ClusterFlags, acls, func(w io.Writer, acls []admin.ACL) error {
					_, err := fmt.Fprintf(w, "deleted %d rule(s)\n", len(acls))
					return err
				})
			})
		},
	}
	flags.register(cmd)
	flags.RegisterDryRun(cmd)
	cmd.Flags().BoolVar(&all, "all", false, "delete all rules of the principal")
	return cmd
}
