package admin

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// ACLQuestion is an operation to explain.
type ACLQuestion struct {
	Client    auth.Client
	Operation kmsg.ACLOperation
	Type      kmsg.ACLResourceType
	Name      string
	// Authorizer has the nodes' settings, which they do not reveal. It is nil if they are unknown.
	Authorizer *auth.Authorizer
}

// ExplainACL evaluates the cluster's ACLs for one operation.
func (c *Client) ExplainACL(ctx context.Context, q ACLQuestion) (result ACLExplanation, err error) {
	err = c.with(ctx, func(ctx context.Context, conn *client.Conn) (err error) {
		result, err = q.ask(ctx, conn)
		return err
	})
	return result, err
}

// ACLExplanation says whether an operation is allowed, and which rule decides.
type ACLExplanation struct {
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

func (q ACLQuestion) ask(ctx context.Context, conn *client.Conn) (ACLExplanation, error) {
	response, err := conn.Request(ctx, &kmsg.DescribeACLsRequest{
		ResourceType: q.Type, ResourceName: &q.Name, ResourcePatternType: kmsg.ACLResourcePatternTypeMatch,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	})
	if err != nil {
		return ACLExplanation{}, err
	}
	resp := response.(*kmsg.DescribeACLsResponse)
	e := ACLExplanation{Principal: q.Client.Principal, Operation: q.Operation.String(), Resource: q.Type.String() + ":" + q.Name, ACLs: []string{}, Assumptions: []string{}}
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

func (q ACLQuestion) decide(resp *kmsg.DescribeACLsResponse, e *ACLExplanation) error {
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
	authorizer := q.Authorizer
	if authorizer == nil {
		authorizer = new(auth.Authorizer)
	}
	d := authorizer.Decide(delta.Apply(0, 0, 0), q.Client, q.Operation, q.Type, q.Name)
	e.Allowed, e.Rule = d.Allowed, d.String()
	if q.Authorizer == nil && !d.Allowed {
		e.Assumptions = append(e.Assumptions, "super.users and allow.everyone.if.no.acl.found are not set (use --config)")
	}
	if byHost && !q.Client.Address.IsValid() {
		e.Assumptions = append(e.Assumptions, "the client's address matches no ACL for a particular host (use --host)")
	}
	return nil
}
