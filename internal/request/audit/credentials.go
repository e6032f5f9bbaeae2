package audit

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata/record"
)

func (c *change) describeCredentials(req kmsg.Request) {
	switch req := req.(type) {
	case *kmsg.CreateACLsRequest:
		for _, acl := range req.Creations {
			c.resources.add("%s", auth.DescribeACL(&record.AccessControlEntry{
				ResourceType: int8(acl.ResourceType), ResourceName: acl.ResourceName, PatternType: int8(acl.ResourcePatternType),
				Principal: acl.Principal, Host: acl.Host, Operation: int8(acl.Operation), PermissionType: int8(acl.PermissionType),
			}))
		}
	case *kmsg.DeleteACLsRequest:
		for _, f := range req.Filters {
			c.resources.add("%s", auth.DescribeACL(&record.AccessControlEntry{
				ResourceType: int8(f.ResourceType), ResourceName: textOr(f.ResourceName, "ANY"), PatternType: int8(f.ResourcePatternType),
				Principal: textOr(f.Principal, "ANY"), Host: textOr(f.Host, "ANY"), Operation: int8(f.Operation), PermissionType: int8(f.PermissionType),
			}))
		}
		c.onResponse = c.describeDeletedACLs
	case *kmsg.AlterUserSCRAMCredentialsRequest:
		for _, d := range req.Deletions {
			c.resources.add("delete %s", d.Name)
		}
		for _, u := range req.Upsertions {
			c.resources.add("set %s", u.Name)
			if wire.ScramKeys.In(&u.UnknownTags) {
				c.details.add("%s from a backup", u.Name)
			}
		}
	case *kmsg.CreateDelegationTokenRequest:
		c.resources.add("token of %s", textOr(req.OwnerPrincipalName, "the principal"))
		c.onResponse = func(resp kmsg.Response) {
			if id := resp.(*kmsg.CreateDelegationTokenResponse).TokenID; id != "" {
				c.details.add("id %s", id)
			}
		}
	case *kmsg.RenewDelegationTokenRequest, *kmsg.ExpireDelegationTokenRequest:
		c.resources.add("token") // the request names it by its secret
	}
}

// describeDeletedACLs adds the ACLs that the filters have matched.
func (c *change) describeDeletedACLs(resp kmsg.Response) {
	for _, result := range resp.(*kmsg.DeleteACLsResponse).Results {
		for _, acl := range result.MatchingACLs {
			c.details.add("%s", auth.DescribeACL(&record.AccessControlEntry{
				ResourceType: int8(acl.ResourceType), ResourceName: acl.ResourceName, PatternType: int8(acl.ResourcePatternType),
				Principal: acl.Principal, Host: acl.Host, Operation: int8(acl.Operation), PermissionType: int8(acl.PermissionType),
			}))
		}
	}
}
