package console

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/protocol"
)

func (v *viewer) acls(ctx context.Context, q query) (g.Node, error) {
	list, err := v.aclsCard(ctx, q, admin.ACLFilter{})
	return group(title("ACLs", nil, "A rule that denies overrides all that allow. Super users are exempt from both."), list), err
}

func (v *viewer) aclsCard(ctx context.Context, q query, filter admin.ACLFilter) (g.Node, error) {
	acls, err := v.cluster.ACLs(ctx, filter)
	if protocol.CodeOf(err) == protocol.ErrSecurityDisabled {
		return card(empty("The cluster has no authorizer, so every client may do everything.")), nil
	} else if err != nil {
		return nil, err
	}
	acls = slices.DeleteFunc(acls, func(a admin.ACL) bool { return !q.matches(aclSentence(a), a.String()) })
	return card(q.form([]string{"name", "view"}, q.search("Filter by principal, operation or resource"), submit("Apply")),
		pagedTable(q, acls, []string{"Permission.tight", "Rule.text", "Operation.mono.tight"}, func(a admin.ACL) []any {
			return []any{pill(choose(a.Permission == kmsg.ACLPermissionTypeAllow, good, bad), words(a.Permission.String())), breakable(aclSentence(a)), a.Operation}
		})), nil
}

func aclSentence(a admin.ACL) string {
	return fmt.Sprintf("%s %s %s %s from %s.", choose(a.Principal == "User:*", "Users of any name", a.Principal),
		choose(a.Permission == kmsg.ACLPermissionTypeAllow, "may", "may not"), aclVerb(a.Operation), aclObject(a), choose(a.Host == "*", "any host", a.Host))
}

func aclVerb(operation kmsg.ACLOperation) string {
	verb := words(operation.String())
	switch operation {
	case kmsg.ACLOperationAll:
		return "perform any operation on"
	case kmsg.ACLOperationWrite:
		return "write to"
	case kmsg.ACLOperationIdempotentWrite:
		return "write idempotently to"
	case kmsg.ACLOperationClusterAction:
		return "act as a node of"
	case kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs, kmsg.ACLOperationCreateTokens, kmsg.ACLOperationDescribeTokens:
		return verb + " of"
	default:
		return verb
	}
}

func aclObject(a admin.ACL) string {
	kind := choose(a.ResourceType == kmsg.ACLResourceTypeTransactionalId, "transactional ID", words(a.ResourceType.String()))
	switch {
	case a.Pattern == kmsg.ACLResourcePatternTypePrefixed:
		return fmt.Sprintf("any %s that starts with %q", kind, a.ResourceName)
	case a.ResourceType == kmsg.ACLResourceTypeCluster:
		return choose(a.Operation == kmsg.ACLOperationCreate, "topics in the cluster", "the cluster")
	case a.ResourceName == "*":
		return "any " + kind
	}
	return fmt.Sprintf("the %s %q", kind, a.ResourceName)
}
