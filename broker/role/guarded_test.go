package role

import (
	"context"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/internal/request/access"
	"github.com/klamm/klamm/internal/request/audit"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
	"github.com/klamm/klamm/protocol/server"
)

const superUser = "User:admin"

// guardedNode has an authorizer, an audit log, and every service that serves one of klamm's own requests.
// A client ID that begins with "User:" stands in for a login.
type guardedNode struct {
	*node
	auditPath string
}

func withGuardedBroker(t *testing.T, test func(t *testing.T, n *guardedNode)) {
	g := &guardedNode{auditPath: filepath.Join(t.TempDir(), "audit.log")}
	const settings = bucketSettings + " transaction.state.log.num.partitions=1 transaction.state.log.min.isr=1"
	withWrappedNode(t, settings, g.guard, func(t *testing.T, n *node) {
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
	log, err := audit.Open(audit.Config{Path: g.auditPath, MaxBytes: 1 << 30}, zerolog.Nop())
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
			return api.Access(ctx, req, handle)
		}
	}
	return apis
}

// askAs sends a request to the broker in the name of a principal.
func (g *guardedNode) askAs(principal string, req kmsg.Request) kmsg.Response {
	g.t.Helper()
	conn, err := client.Dial(g.t.Context(), brokerAddress, client.Config{Dial: g.dial, ClientID: principal})
	g.must(err)
	defer conn.Close()
	resp, err := conn.Request(g.t.Context(), req)
	g.must(err)
	return resp
}
