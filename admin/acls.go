package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// ACL is one access rule. The enums have Kafka's names in JSON.
type ACL struct {
	Permission   kmsg.ACLPermissionType      `json:"permission"`
	Principal    string                      `json:"principal"`
	Host         string                      `json:"host"` // * for any
	Operation    kmsg.ACLOperation           `json:"operation"`
	ResourceType kmsg.ACLResourceType        `json:"resourceType"`
	ResourceName string                      `json:"resourceName"`
	Pattern      kmsg.ACLResourcePatternType `json:"pattern"`
}

func (a ACL) String() string {
	return inspect.DescribeACL(&record.AccessControlEntry{
		PermissionType: int8(a.Permission), Principal: a.Principal, Host: a.Host, Operation: int8(a.Operation),
		PatternType: int8(a.Pattern), ResourceType: int8(a.ResourceType), ResourceName: a.ResourceName,
	})
}

// ACLFilter selects ACLs. Its zero value selects all.
type ACLFilter struct {
	Principal string
	// ResourceType and ResourceName select the rules that cover a resource, also by a prefix or *.
	ResourceType kmsg.ACLResourceType
	ResourceName string
}

// ACLs lists rules by resource and principal.
func (c *Client) ACLs(ctx context.Context, f ACLFilter) ([]ACL, error) {
	req := &kmsg.DescribeACLsRequest{
		ResourceType: cmp.Or(f.ResourceType, kmsg.ACLResourceTypeAny), ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}
	if f.Principal != "" {
		req.Principal = &f.Principal
	}
	if f.ResourceName != "" {
		req.ResourceName, req.ResourcePatternType = &f.ResourceName, kmsg.ACLResourcePatternTypeMatch
	}
	return call(ctx, c, func(ctx context.Context) ([]ACL, error) {
		resp, err := req.RequestWith(ctx, c.respondingBroker(ctx))
		if err != nil {
			return nil, err
		}
		acls := []ACL{}
		for _, r := range resp.Resources {
			for _, a := range r.ACLs {
				acls = append(acls, ACL{a.PermissionType, a.Principal, a.Host, a.Operation, r.ResourceType, r.ResourceName, r.ResourcePatternType})
			}
		}
		slices.SortFunc(acls, func(a, b ACL) int {
			return cmp.Or(cmp.Compare(a.ResourceType, b.ResourceType), strings.Compare(a.ResourceName, b.ResourceName),
				strings.Compare(a.Principal, b.Principal), strings.Compare(a.String(), b.String()))
		})
		return acls, refusal(protocol.Error(resp.ErrorCode), resp.ErrorMessage)
	})
}

// AddACLs adds rules. Adding one that exists is no error.
func (c *Client) AddACLs(ctx context.Context, acls []ACL) error {
	req := kmsg.NewPtrCreateACLsRequest()
	for _, a := range acls {
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
			ResourceType: a.ResourceType, ResourceName: a.ResourceName, ResourcePatternType: a.Pattern,
			Principal: a.Principal, Host: a.Host, Operation: a.Operation, PermissionType: a.Permission,
		})
	}
	return c.run(ctx, func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, c.kgo)
		if err != nil {
			return err
		}
		return aclErrors(acls, resp.Results, func(r kmsg.CreateACLsResponseResult) error {
			return refusal(protocol.Error(r.ErrorCode), r.ErrorMessage)
		})
	})
}

// DeleteACLs deletes exactly the given rules. One that does not exist is an error, because
// the access that it was meant to end may come from another rule.
func (c *Client) DeleteACLs(ctx context.Context, acls []ACL) error {
	req := kmsg.NewPtrDeleteACLsRequest()
	for _, a := range acls {
		req.Filters = append(req.Filters, kmsg.DeleteACLsRequestFilter{
			ResourceType: a.ResourceType, ResourceName: &a.ResourceName, ResourcePatternType: a.Pattern,
			Principal: &a.Principal, Host: &a.Host, Operation: a.Operation, PermissionType: a.Permission,
		})
	}
	return c.run(ctx, func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, c.kgo)
		if err != nil {
			return err
		}
		return aclErrors(acls, resp.Results, func(r kmsg.DeleteACLsResponseResult) error {
			err := refusal(protocol.Error(r.ErrorCode), r.ErrorMessage)
			if err == nil && len(r.MatchingACLs) == 0 {
				return errors.New("there is no such rule; klamm acl list shows the rules")
			}
			for _, m := range r.MatchingACLs {
				err = cmp.Or(err, refusal(protocol.Error(m.ErrorCode), m.ErrorMessage))
			}
			return err
		})
	})
}

// aclErrors joins the errors of a response that has one result per rule.
func aclErrors[R any](acls []ACL, results []R, check func(R) error) error {
	if len(results) != len(acls) {
		return fmt.Errorf("the response has %d results for %d rules", len(results), len(acls))
	}
	var errs []error
	for i, result := range results {
		errs = append(errs, about("rule", acls[i].String(), check(result)))
	}
	return errors.Join(errs...)
}
