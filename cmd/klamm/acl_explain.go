package main

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net/netip"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/internal/termsafe"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

func newACLCommand() *cobra.Command {
	var (
		flags  clusterFlags
		node   configFlags
		host   string
		asJSON bool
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
			if len(args) != 3 || !flags.given() {
				return usagef("%s takes PRINCIPAL, OPERATION, RESOURCE and --bootstrap-server; see %[1]s --help", cmd.CommandPath())
			}
			q, err := parseACLQuestion(args[0], args[1], args[2], host)
			if err != nil {
				return err
			}
			if err := flags.check(cmd); err != nil {
				return err
			}
			if node.given() {
				cfg, err := node.load(cmd)
				if err != nil {
					return err
				}
				q.authorizer = &auth.Authorizer{SuperUsers: cfg.Authorization.SuperUsers, AllowIfNoACL: cfg.Authorization.AllowIfNoACL}
			}
			var result aclExplanation
			err = flags.with(cmd.Context(), func(ctx context.Context, conn *client.Conn) (err error) {
				result, err = q.ask(ctx, conn)
				return err
			})
			if err != nil {
				return err
			}
			if err := result.print(cmd.OutOrStdout(), asJSON); err != nil || result.Allowed {
				return err
			}
			return exitCode(1)
		},
	}
	flags.register(explain)
	node.register(explain)
	explain.Flags().StringVar(&host, "host", "", "IP address of the client")
	explain.Flags().BoolVar(&asJSON, "json", false, "print one JSON object")
	return group("acl", "Inspect access control lists", explain)
}

// aclQuestion is an operation to explain.
type aclQuestion struct {
	client     auth.Client
	op         kmsg.ACLOperation
	kind       kmsg.ACLResourceType
	name       string
	authorizer *auth.Authorizer // nil if the settings are unknown
}

func parseACLQuestion(principal, operation, resource, host string) (q aclQuestion, err error) {
	if q.client.Principal = principal; !strings.Contains(principal, ":") {
		return q, usagef("%q is not a principal; expected TYPE:NAME, such as User:alice", principal)
	}
	if q.op, err = kmsg.ParseACLOperation(operation); err != nil || q.op <= kmsg.ACLOperationAll {
		return q, usagef("%q is not an operation; expected read, write, create, delete, alter, describe, cluster-action, "+
			"describe-configs, alter-configs, idempotent-write, create-tokens or describe-tokens", operation)
	}
	kind, name, _ := strings.Cut(resource, ":")
	q.kind, err = kmsg.ParseACLResourceType(kind)
	if q.name = name; q.kind == kmsg.ACLResourceTypeCluster {
		q.name = auth.ClusterName
	}
	if err != nil || q.kind == kmsg.ACLResourceTypeAny || q.name == "" {
		return q, usagef("%q is not a resource; expected cluster, or TYPE:NAME such as topic:orders", resource)
	}
	if q.client.Address, err = netip.ParseAddr(host); err != nil && host != "" {
		return q, usagef("--host %q is not an IP address; ACLs never match host names", host)
	}
	return q, nil
}

// aclExplanation is the result of klamm acl explain.
type aclExplanation struct {
	Allowed   bool   `json:"allowed"`
	Principal string `json:"principal"`
	Operation string `json:"operation"`
	Resource  string `json:"resource"`
	Rule      string `json:"rule"`
	// ACLs are all that cover the resource, for any principal.
	ACLs []string `json:"acls"`
	// Assumptions are what the result depends on and the command was not told.
	Assumptions []string `json:"assumptions"`
}

func (q aclQuestion) ask(ctx context.Context, conn *client.Conn) (aclExplanation, error) {
	answer, err := conn.Request(ctx, &kmsg.DescribeACLsRequest{
		ResourceType: q.kind, ResourceName: &q.name, ResourcePatternType: kmsg.ACLResourcePatternTypeMatch,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	})
	if err != nil {
		return aclExplanation{}, err
	}
	resp := answer.(*kmsg.DescribeACLsResponse)
	e := aclExplanation{Principal: q.client.Principal, Operation: q.op.String(), Resource: q.kind.String() + ":" + q.name, ACLs: []string{}, Assumptions: []string{}}
	switch code := protocol.Error(resp.ErrorCode); code {
	case protocol.None:
		return e, q.decide(resp, &e)
	case protocol.ErrSecurityDisabled:
		e.Allowed, e.Rule = true, "the node has no authorizer"
		return e, nil
	default:
		return e, finalError{fmt.Errorf("read the ACLs, which takes Describe on the cluster: %w", refusal(code, resp.ErrorMessage))}
	}
}

func (q aclQuestion) decide(resp *kmsg.DescribeACLsResponse, e *aclExplanation) error {
	delta, byHost := metadata.NewDelta(metadata.Empty()), false
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			acl := &record.AccessControlEntry{
				ResourceType: int8(r.ResourceType), ResourceName: r.ResourceName, PatternType: int8(r.ResourcePatternType),
				Principal: a.Principal, Host: a.Host, Operation: int8(a.Operation), PermissionType: int8(a.PermissionType),
			}
			binary.BigEndian.PutUint64(acl.ACLID[:], uint64(len(e.ACLs))) // responses have no ids
			if err := delta.Replay(acl); err != nil {
				return err
			}
			e.ACLs, byHost = append(e.ACLs, auth.DescribeACL(acl)), byHost || a.Host != "*"
		}
	}
	authorizer := q.authorizer
	if authorizer == nil {
		authorizer = new(auth.Authorizer)
	}
	d := authorizer.Decide(delta.Apply(0, 0, 0), q.client, q.op, q.kind, q.name)
	e.Allowed, e.Rule = d.Allowed, d.String()
	if q.authorizer == nil && !d.Allowed {
		e.Assumptions = append(e.Assumptions, "super.users and allow.everyone.if.no.acl.found are not set (use --config)")
	}
	if byHost && !q.client.Address.IsValid() {
		e.Assumptions = append(e.Assumptions, "the client's address matches no ACL for a particular host (use --host)")
	}
	return nil
}

func (e aclExplanation) print(out io.Writer, asJSON bool) error {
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
