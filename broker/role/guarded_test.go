package role

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/internal/request/access"
	"github.com/klamm/klamm/internal/request/audit"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
	"github.com/klamm/klamm/protocol/server"
)

const (
	superUser = "User:admin"
	// pastCarrier has no permission, but skips the access rule of the carrier.
	pastCarrier = "User:past-carrier"
)

type denyAll struct{}

func (denyAll) Authorize(kmsg.ACLOperation, kmsg.ACLResourceType, string) bool { return false }
func (denyAll) Allows(kmsg.ACLOperation, kmsg.ACLResourceType, string) bool    { return false }

// guardedNode has an authorizer, an audit log, and every service that serves one of klamm's own requests.
// A client ID that begins with "User:" stands in for a login.
type guardedNode struct {
	*node
	auditPath string
}

func withGuardedBroker(t *testing.T, test func(t *testing.T, n *guardedNode)) {
	g := &guardedNode{auditPath: filepath.Join(t.TempDir(), "audit.log")}
	withWrappedNode(t, bucketSettings, g.guard, func(t *testing.T, n *node) {
		g.node = n
		n.must(n.startBroker(func(p *host.BrokerParams) {
			p.MirrorSource = func(string) (host.MirrorSource, error) { return host.MirrorSource{}, nil }
		}))
		n.create(topicRequest("t"))
		n.produce("t", "a=1")
		test(t, g)
	})
}

func (g *guardedNode) guard(n *node, kind protocol.ListenerKind, apis []server.API) []server.API {
	log, err := audit.Open(audit.Config{Path: g.auditPath, MaxBytes: 1 << 30, Image: n.image}, zerolog.Nop())
	n.must(err)
	n.t.Cleanup(func() { n.must(log.Close()) })
	loaded := make(chan struct{})
	close(loaded)
	authorizer := auth.Authorizer{SuperUsers: []string{superUser, server.Anonymous}}
	guard := access.New(access.Config{Authorizer: authorizer, Image: n.image, Loaded: loaded, Audit: log})
	apis = guard.Protect(kind, log.Watch(kind, apis))
	for i, api := range apis {
		apis[i].Access = func(ctx context.Context, req *server.Request, handle server.Handler) server.Answer {
			if strings.HasPrefix(req.ClientID, "User:") {
				req.Conn.Principal = req.ClientID
			}
			if req.ClientID == pastCarrier {
				req.Permissions = denyAll{}
				return handle(ctx, req)
			}
			return api.Access(ctx, req, handle)
		}
	}
	return apis
}

// askAs sends a request to the broker in the name of a principal.
func (g *guardedNode) askAs(principal string, req kmsg.Request) kmsg.Response {
	g.t.Helper()
	return g.askAt(brokerAddress, principal, req)
}

func (g *guardedNode) askAt(address, principal string, req kmsg.Request) kmsg.Response {
	g.t.Helper()
	conn, err := client.Dial(g.t.Context(), address, client.Config{Dial: g.dial, ClientID: principal})
	g.must(err)
	defer conn.Close()
	resp, err := conn.Request(g.t.Context(), req)
	g.must(err)
	return resp
}

// grant returns a new principal with the given ACLs.
func (g *guardedNode) grant(acls ...kmsg.CreateACLsRequestCreation) string {
	principal := "User:" + protocol.NewUUID().String()
	for _, acl := range acls {
		acl.Principal, acl.Host = principal, "*"
		acl.ResourcePatternType, acl.PermissionType = kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLPermissionTypeAllow
		resp := g.askAs(superUser, &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{acl}})
		g.mustSucceed(wire.FirstErrorCode(resp), nil)
	}
	return principal
}

// audited counts a principal's events of one kind.
func (g *guardedNode) audited(event, principal string) int {
	text, err := os.ReadFile(g.auditPath)
	g.must(err)
	return strings.Count(string(text), fmt.Sprintf(`"event":%q,"principal":%q`, event, principal))
}
