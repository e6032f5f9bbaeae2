package securitycmd

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/protocol"
)

// checkMatches refuses a rule whose principal, host or topic would never match.
func checkMatches(a admin.ACL) error {
	_, notAddress := netip.ParseAddr(a.Host)
	if _, notSubnet := netip.ParsePrefix(a.Host); a.Host != "*" && notAddress != nil && notSubnet != nil {
		return cli.Usagef("--host %q is not an IP address or a subnet; ACLs never match host names", a.Host)
	}
	wildcard := a.ResourceName == "*" && a.Pattern == kmsg.ACLResourcePatternTypeLiteral
	if a.ResourceType == kmsg.ACLResourceTypeTopic && strings.Contains(a.ResourceName, "*") && !wildcard {
		return cli.Usagef("topic:%s would match no topic; use topic:* for all, or a prefix without * and --prefixed", a.ResourceName)
	}
	// A dot alone is not a topic, but it is a prefix.
	if a.ResourceType == kmsg.ACLResourceTypeTopic && !wildcard && protocol.ValidateTopicName(strings.ReplaceAll(a.ResourceName, ".", "_")) != nil {
		return cli.Usagef("%q would match no topic; a rule names one whole topic, or a prefix with --prefixed", a.ResourceName)
	}
	if name := grammar.Name(a.Principal, "user"); name != a.Principal && a.Principal != "User:"+name {
		return cli.Usagef("%q would match no client, because the type of a principal is compared exactly; write %q", a.Principal, "User:"+name)
	}
	return nil
}

// checkedOperations are the operations that requests need on each type of resource.
var checkedOperations = map[kmsg.ACLResourceType][]kmsg.ACLOperation{
	kmsg.ACLResourceTypeTopic: {
		kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationCreate, kmsg.ACLOperationDelete,
		kmsg.ACLOperationAlter, kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs,
	},
	kmsg.ACLResourceTypeGroup: {
		kmsg.ACLOperationRead, kmsg.ACLOperationDelete, kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs,
		kmsg.ACLOperationAlterConfigs,
	},
	kmsg.ACLResourceTypeCluster: {
		kmsg.ACLOperationCreate, kmsg.ACLOperationAlter, kmsg.ACLOperationDescribe, kmsg.ACLOperationClusterAction,
		kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs, kmsg.ACLOperationIdempotentWrite, kmsg.ACLOperationDelete,
	},
	kmsg.ACLResourceTypeTransactionalId: {kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe},
	kmsg.ACLResourceTypeDelegationToken: {kmsg.ACLOperationDescribe},
	kmsg.ACLResourceTypeUser:            {kmsg.ACLOperationCreateTokens, kmsg.ACLOperationDescribeTokens},
}

// aclWarnings describes the likely mistakes in rules that can still be meant: names may contain an
// asterisk, Kafka's plugins may build other principals, and one command may combine several types.
func aclWarnings(acls []admin.ACL) (warnings []string) {
	for _, a := range acls {
		if kind, name, _ := strings.Cut(a.Principal, ":"); kind != "User" {
			warnings = append(warnings, fmt.Sprintf("%q matches only if a plugin builds such principals; clients otherwise have the type User", a.Principal))
		} else if name == "" || name != strings.TrimSpace(name) || (name != "*" && strings.Contains(name, "*")) {
			warnings = append(warnings, fmt.Sprintf("the rule matches only the user whose name is exactly %q; User:* matches all users", name))
		}
		wildcard := a.ResourceName == "*" && a.Pattern == kmsg.ACLResourcePatternTypeLiteral
		if strings.Contains(a.ResourceName, "*") && !wildcard {
			warnings = append(warnings, fmt.Sprintf("the * in %q is not a wildcard; use * alone for all names, or a prefix without * and --prefixed", a.ResourceName))
		}
		if a.ResourceType == kmsg.ACLResourceTypeUser && !wildcard && !strings.Contains(a.ResourceName, ":") {
			warnings = append(warnings, "the name of a user resource is a whole principal; write user:User:"+a.ResourceName)
		}
		if checked := checkedOperations[a.ResourceType]; a.Operation != kmsg.ACLOperationAll && !slices.Contains(checked, a.Operation) {
			warnings = append(warnings, fmt.Sprintf("no request needs %s on a %s, whose operations are %v", a.Operation, a.ResourceType, checked))
		}
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}
