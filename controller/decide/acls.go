package decide

import (
	"cmp"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// twoPhaseCommit is the last operation that Kafka has (KIP-939). kmsg does not name it.
const twoPhaseCommit kmsg.ACLOperation = 15

// errNoAuthorizer is the error if no authorizer would enforce ACLs.
var errNoAuthorizer = protocol.Errorf(protocol.ErrSecurityDisabled, "No Authorizer is configured.")

// CreateACLs decides each new ACL independently. An existing one succeeds without a record.
func CreateACLs(img *metadata.Image, req *kmsg.CreateACLsRequest, env Env) ([]record.Record, *kmsg.CreateACLsResponse) {
	resp := kmsg.NewPtrCreateACLsResponse()
	have := make(map[record.AccessControlEntry]bool)
	if env.Authorizer {
		for acl := range img.ACLs() {
			have[withoutID(*acl)] = true
		}
	}
	var records []record.Record
	for _, c := range req.Creations {
		err := errNoAuthorizer
		if env.Authorizer {
			err = cmp.Or(checkACL(c), checkACLHost(c.Host, img.Level()))
		}
		acl := record.AccessControlEntry{
			ResourceType: int8(c.ResourceType), ResourceName: c.ResourceName, PatternType: int8(c.ResourcePatternType),
			Principal: c.Principal, Host: c.Host, Operation: int8(c.Operation), PermissionType: int8(c.PermissionType),
		}
		if err == nil && !have[acl] {
			have[acl] = true
			acl.ACLID = env.NewID()
			records = append(records, &acl)
		}
		result := kmsg.NewCreateACLsResponseResult()
		result.ErrorCode, result.ErrorMessage = int16(protocol.CodeOf(err)), protocol.MessageOf(err)
		if err == nil {
			result.ErrorMessage = new(string) // empty instead of null, as in Kafka
		}
		resp.Results = append(resp.Results, result)
	}
	return records, resp
}

func withoutID(acl record.AccessControlEntry) record.AccessControlEntry {
	acl.ACLID = protocol.ZeroUUID
	return acl
}

// checkACL refuses an invalid ACL. Any and Match are valid only in filters.
func checkACL(c kmsg.CreateACLsRequestCreation) error {
	switch {
	case c.ResourceType == kmsg.ACLResourceTypeCluster && c.ResourceName != auth.ClusterName:
		return protocol.Errorf(protocol.ErrInvalidRequest, "The only valid name for the CLUSTER resource is %s", auth.ClusterName)
	case c.ResourceName == "":
		return protocol.Errorf(protocol.ErrInvalidRequest, "Invalid empty resource name")
	case c.ResourceType < kmsg.ACLResourceTypeTopic || c.ResourceType > kmsg.ACLResourceTypeUser:
		return protocol.Errorf(protocol.ErrInvalidRequest, "Invalid resourceType %s", c.ResourceType)
	case c.ResourcePatternType != kmsg.ACLResourcePatternTypeLiteral && c.ResourcePatternType != kmsg.ACLResourcePatternTypePrefixed:
		return protocol.Errorf(protocol.ErrInvalidRequest, "Invalid patternType %s", c.ResourcePatternType)
	case c.Operation < kmsg.ACLOperationAll || c.Operation > twoPhaseCommit:
		return protocol.Errorf(protocol.ErrInvalidRequest, "Invalid operation %s", c.Operation)
	case !strings.Contains(c.Principal, ":"):
		return protocol.Errorf(protocol.ErrInvalidRequest,
			"Could not parse principal from `%s` (no colon is present separating the principal type from the principal name)", c.Principal)
	case c.PermissionType != kmsg.ACLPermissionTypeDeny && c.PermissionType != kmsg.ACLPermissionTypeAllow:
		return protocol.Errorf(protocol.ErrInvalidRequest, "Invalid permissionType %s", c.PermissionType)
	}
	return nil
}

// checkACLHost refuses a subnet that is malformed, or that older nodes would take for a name.
func checkACLHost(host string, level feature.Level) error {
	switch {
	case host == "":
		return protocol.Errorf(protocol.ErrInvalidRequest, "The host must not be empty; use * for all hosts.")
	case !strings.Contains(host, "/"):
		return nil
	case !level.HasSubnetACLs():
		return protocol.Errorf(protocol.ErrUnsupportedVersion, "A subnet as the host needs metadata.version 4.4-IV1 or later.")
	case !auth.ValidSubnet(host):
		return protocol.Errorf(protocol.ErrInvalidRequest, "The host is not a valid subnet, such as 10.0.0.0/8.")
	}
	return nil
}

// DeleteACLs decides the deletion of all ACLs that match the filters. An ACL that matches two
// filters is deleted once, and appears in both results.
func DeleteACLs(img *metadata.Image, req *kmsg.DeleteACLsRequest, env Env) ([]record.Record, *kmsg.DeleteACLsResponse) {
	if !env.Authorizer {
		return nil, refusedFilters(req, errNoAuthorizer)
	}
	resp := kmsg.NewPtrDeleteACLsResponse()
	deleted := make(map[protocol.UUID]bool)
	var records []record.Record
	var matches, bytes int
	for _, f := range req.Filters {
		result := kmsg.NewDeleteACLsResponseResult()
		filter := auth.Filter{
			ResourceType: f.ResourceType, ResourceName: f.ResourceName, PatternType: f.ResourcePatternType,
			Principal: f.Principal, Host: f.Host, Operation: f.Operation, PermissionType: f.PermissionType,
		}
		for acl := range img.ACLs() {
			if !filter.Matches(acl) {
				continue
			}
			matches++
			bytes += len(acl.ResourceName) + len(acl.Principal) + len(acl.Host)
			if matches > maxACLMatches || bytes > maxACLMatchBytes {
				return nil, refusedFilters(req, errTooManyACLs)
			}
			result.MatchingACLs = append(result.MatchingACLs, kmsg.DeleteACLsResponseResultMatchingACL{
				ResourceType: kmsg.ACLResourceType(acl.ResourceType), ResourceName: acl.ResourceName,
				ResourcePatternType: kmsg.ACLResourcePatternType(acl.PatternType), Principal: acl.Principal, Host: acl.Host,
				Operation: kmsg.ACLOperation(acl.Operation), PermissionType: kmsg.ACLPermissionType(acl.PermissionType),
			})
			if !deleted[acl.ACLID] {
				deleted[acl.ACLID] = true
				records = append(records, &record.RemoveAccessControlEntry{ACLID: acl.ACLID})
			}
		}
		resp.Results = append(resp.Results, result)
	}
	return records, resp
}

// refusedFilters is the response that fails every filter of req with err.
func refusedFilters(req *kmsg.DeleteACLsRequest, err error) *kmsg.DeleteACLsResponse {
	resp, result := kmsg.NewPtrDeleteACLsResponse(), kmsg.NewDeleteACLsResponseResult()
	result.ErrorCode, result.ErrorMessage = int16(protocol.CodeOf(err)), protocol.MessageOf(err)
	for range req.Filters {
		resp.Results = append(resp.Results, result)
	}
	return resp
}
