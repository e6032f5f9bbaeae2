package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// acl is a rule without its ID.
type acl struct {
	principal, host, name string
	kind                  kmsg.ACLResourceType
	pattern               kmsg.ACLResourcePatternType
	operation             kmsg.ACLOperation
	permission            kmsg.ACLPermissionType
}

func aclOf(r *record.AccessControlEntry) acl {
	return acl{
		r.Principal, r.Host, r.ResourceName, kmsg.ACLResourceType(r.ResourceType), kmsg.ACLResourcePatternType(r.PatternType),
		kmsg.ACLOperation(r.Operation), kmsg.ACLPermissionType(r.PermissionType),
	}
}

func (p *Plan) compareACLs(ctx context.Context) (Setting, error) {
	// Denials come first, so that an interrupted restore allows no more than a finished one.
	lacking := slices.SortedFunc(p.image.ACLs(), func(a, b *record.AccessControlEntry) int { return cmp.Compare(a.PermissionType, b.PermissionType) })
	s, total := Setting{Kind: "ACLs", add: func(ctx context.Context) error { return inChunks(ctx, p.cluster, lacking, p.cluster.addACLs) }}, len(lacking)
	if total == 0 {
		return s, nil
	} else if p.options.SkipACLs {
		s.refused = []string{fmt.Sprintf("all %d, because of --skip-acls", total)}
		return s, nil
	}
	current, open, err := p.cluster.acls(ctx)
	if protocol.CodeOf(err) == protocol.ErrSecurityDisabled {
		s.refused = []string{fmt.Sprintf("all %d, because the cluster has no authorizer; every client can read the topics", total)}
		return s, nil
	}
	lacking = slices.DeleteFunc(lacking, func(r *record.AccessControlEntry) bool { return current[aclOf(r)] })
	s.rules = lacking
	if s.Added, s.Existing = len(lacking), total-len(lacking); err != nil || s.Added == 0 || p.options.ForceACLs {
		return s, err
	}
	// The file may be that of another cluster, such as the one whose ACLs these are.
	settings := p.options.Authorization
	settings.AllowIfNoACL = settings.AllowIfNoACL || open
	if risk := lockoutRisk(settings, current, lacking); risk != "" {
		return s, fmt.Errorf("they could lock out the brokers or this command, because %s; pass --force-acls if both are super users or keep their access, or else --skip-acls", risk)
	}
	return s, nil
}

// lockoutRisk says how new rules could take access from the brokers or the caller, or returns "". Their
// principals are unknown, but each is a super user, has an ACL on the cluster, or needs none.
func lockoutRisk(settings config.Authorization, current map[acl]bool, added []*record.AccessControlEntry) string {
	const anyUser = "User:*"
	switch {
	case !settings.Enabled:
		return "--config lacks the settings of the cluster's authorizer"
	case settings.AllowIfNoACL:
		return "the first ACL of a resource ends the access that allow.everyone.if.no.acl.found gives"
	}
	operators := make(map[string]bool)
	for a := range current {
		operates := a.operation == kmsg.ACLOperationAll || a.operation == kmsg.ACLOperationAlter || a.operation == kmsg.ACLOperationClusterAction
		if operates && a.kind == kmsg.ACLResourceTypeCluster && a.permission == kmsg.ACLPermissionTypeAllow && !slices.Contains(settings.SuperUsers, a.principal) {
			operators[a.principal] = true
		}
	}
	for _, r := range added {
		if aclOf(r).permission == kmsg.ACLPermissionTypeDeny && (operators[r.Principal] || operators[anyUser] || (r.Principal == anyUser && len(operators) > 0)) {
			return fmt.Sprintf("the rule %q applies to a principal that operates the cluster", auth.DescribeACL(r))
		}
	}
	return ""
}

// acls returns all rules, and whether the cluster says that resources without one are open. Kafka does not say.
func (c Cluster) acls(ctx context.Context) (_ map[acl]bool, open bool, _ error) {
	req := &kmsg.DescribeACLsRequest{
		ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}
	wire.OpenAccess.Set(&req.UnknownTags, nil)
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return nil, false, err
	}
	all := make(map[acl]bool)
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			all[acl{a.Principal, a.Host, r.ResourceName, r.ResourceType, r.ResourcePatternType, a.Operation, a.PermissionType}] = true
		}
	}
	return all, wire.OpenAccess.In(&resp.UnknownTags), c.Refusal(protocol.Error(resp.ErrorCode), resp.ErrorMessage)
}

func (c Cluster) addACLs(ctx context.Context, rules []*record.AccessControlEntry) error {
	req := kmsg.NewPtrCreateACLsRequest()
	for _, r := range rules {
		a := aclOf(r)
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
			ResourceType: a.kind, ResourceName: a.name, ResourcePatternType: a.pattern, Principal: a.principal, Host: a.host, Operation: a.operation, PermissionType: a.permission,
		})
	}
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return err
	} else if len(resp.Results) != len(rules) {
		return fmt.Errorf("the CreateAcls response has %d results for %d rules", len(resp.Results), len(rules))
	}
	for i, r := range resp.Results {
		err = cmp.Or(err, c.refused(r.ErrorCode, r.ErrorMessage, "add the ACL %q", auth.DescribeACL(rules[i])))
	}
	return err
}
