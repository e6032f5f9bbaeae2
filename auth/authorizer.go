package auth

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
)

// ClusterName is the name of the only resource of type CLUSTER.
const ClusterName = "kafka-cluster"

// anyUser is the principal of an ACL that applies to every client.
const anyUser = "User:*"

// Authorizer holds the settings that apply besides the ACLs.
type Authorizer struct {
	// SuperUsers are the principals that ACLs do not apply to (super.users).
	SuperUsers []string
	// AllowIfNoACL opens the resources that have no ACL for any principal
	// (allow.everyone.if.no.acl.found).
	AllowIfNoACL bool
}

// Client is who asks.
type Client struct {
	// Principal includes its type, as in User:alice.
	Principal string
	Address   netip.Addr
}

// Reason says what decided.
type Reason int8

// The reasons, in the order in which they are considered.
const (
	SuperUser     Reason = iota + 1 // the principal is in super.users
	MatchingACL                     // an ACL denies or, if none does, allows
	NoMatchingACL                   // the resource has ACLs, but none for this client and operation
	NoACL                           // the resource has no ACLs, so AllowIfNoACL decides
)

// Decision is the result of an authorization.
type Decision struct {
	Allowed bool
	Reason  Reason
	// ACL is set with MatchingACL.
	ACL *record.AccessControlEntry
}

// IsSuperUser reports whether ACLs do not apply to a principal.
func (a *Authorizer) IsSuperUser(principal string) bool {
	return slices.Contains(a.SuperUsers, principal)
}

// Decide authorizes an operation on a resource, which need not exist.
func (a *Authorizer) Decide(img *metadata.Image, c Client, op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) Decision {
	if a.IsSuperUser(c.Principal) {
		return Decision{Allowed: true, Reason: SuperUser}
	}
	d := Decision{Allowed: a.AllowIfNoACL, Reason: NoACL}
	for pattern := range img.ACLPatternsOf(kind, name) {
		if d.Reason == NoACL {
			d = Decision{Reason: NoMatchingACL}
		}
		for _, principal := range [...]string{c.Principal, anyUser} {
			for acl := range img.ACLsOf(pattern, principal) {
				switch {
				case !covers(acl, op) || !matchesHost(acl.Host, c.Address):
				case !allows(acl):
					return Decision{Reason: MatchingACL, ACL: acl}
				case !d.Allowed:
					d = Decision{Allowed: true, Reason: MatchingACL, ACL: acl}
				}
			}
		}
	}
	return d
}

// AllowsSome reports whether there is a resource name for which the operation is allowed.
// It reads all ACLs.
func (a *Authorizer) AllowsSome(img *metadata.Image, c Client, op kmsg.ACLOperation, kind kmsg.ACLResourceType) bool {
	// No ACL names this resource, or a name that ends with it, other than by a pattern.
	const unlisted = "\x00"
	if a.Decide(img, c, op, kind, unlisted).Allowed {
		return true
	}
	for acl := range img.ACLs() {
		if kmsg.ACLResourceType(acl.ResourceType) != kind || !allows(acl) || (acl.Principal != c.Principal && acl.Principal != anyUser) {
			continue
		}
		name := acl.ResourceName
		if kmsg.ACLResourcePatternType(acl.PatternType) == kmsg.ACLResourcePatternTypePrefixed {
			name += unlisted
		}
		if a.Decide(img, c, op, kind, name).Allowed {
			return true
		}
	}
	return false
}

func allows(acl *record.AccessControlEntry) bool {
	return kmsg.ACLPermissionType(acl.PermissionType) == kmsg.ACLPermissionTypeAllow
}

// covers reports whether an ACL is about an operation. Only an ACL that allows implies
// other operations than its own.
func covers(acl *record.AccessControlEntry, op kmsg.ACLOperation) bool {
	switch own := kmsg.ACLOperation(acl.Operation); own {
	case op, kmsg.ACLOperationAll:
		return true
	case kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationDelete, kmsg.ACLOperationAlter:
		return allows(acl) && op == kmsg.ACLOperationDescribe
	case kmsg.ACLOperationAlterConfigs:
		return allows(acl) && op == kmsg.ACLOperationDescribeConfigs
	}
	return false
}

// ValidSubnet reports whether the host of an ACL is a subnet that an address can be in.
func ValidSubnet(host string) bool {
	subnet, err := netip.ParsePrefix(host)
	return err == nil && !subnet.Addr().Is4In6()
}

// matchesHost compares an ACL's host, which is *, an address or a subnet, with an address.
// As in Kafka, a host name matches nothing.
func matchesHost(host string, address netip.Addr) bool {
	if host == "*" {
		return true
	}
	address = address.Unmap().WithZone("")
	if strings.Contains(host, "/") {
		subnet, err := netip.ParsePrefix(host)
		return err == nil && subnet.Contains(address)
	}
	own, err := netip.ParseAddr(host)
	return err == nil && own.Unmap().WithZone("") == address
}

// String describes the rule that decided.
func (d Decision) String() string {
	switch {
	case d.Reason == SuperUser:
		return "the principal is in super.users"
	case d.Reason == MatchingACL:
		return "ACL " + DescribeACL(d.ACL)
	case d.Reason == NoMatchingACL:
		return "the resource has ACLs, but none allows this"
	case d.Allowed:
		return "the resource has no ACLs, and allow.everyone.if.no.acl.found is true"
	}
	return "the resource has no ACLs, and allow.everyone.if.no.acl.found is false"
}

// DescribeACL returns an ACL in one line: ALLOW User:alice READ on TOPIC:LITERAL:orders from *.
func DescribeACL(acl *record.AccessControlEntry) string {
	return kmsg.ACLPermissionType(acl.PermissionType).String() + " " + acl.Principal + " " + kmsg.ACLOperation(acl.Operation).String() +
		" on " + kmsg.ACLResourceType(acl.ResourceType).String() + ":" + kmsg.ACLResourcePatternType(acl.PatternType).String() + ":" + acl.ResourceName +
		" from " + acl.Host
}
