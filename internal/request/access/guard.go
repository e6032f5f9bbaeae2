package access

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/request/audit"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// Config is what a Guard is made from.
type Config struct {
	Authorizer auth.Authorizer
	// Image returns the newest image.
	Image func() *metadata.Image
	// Loaded is closed once Image has the ACLs that were committed before the node started.
	Loaded <-chan struct{}
	// Audit records denials; it may be nil.
	Audit *audit.Log
	// Denied, if set, is called for each denial.
	Denied func()
	// Log must limit repeated warnings, because clients cause them.
	Log zerolog.Logger
}

// Guard authorizes the requests of a node's listeners.
type Guard struct {
	cfg   Config
	cache atomic.Pointer[decisionCache]
}

// New returns a guard.
func New(cfg Config) *Guard { return &Guard{cfg: cfg} }

// Protect returns the APIs with their access rules. An API that rules.go does not list
// stays without one.
func (g *Guard) Protect(kind protocol.ListenerKind, apis []server.API) []server.API {
	apis = slices.Clone(apis)
	for i := range apis {
		key := kmsg.Key(apis[i].Key)
		if slices.Contains(open, key) {
			apis[i].Access = g.serveOpen
		} else if r, ok := rules[kind][key]; ok {
			apis[i].Access = g.enforce(r)
		}
	}
	return apis
}

// loadWait is how long a request waits for the ACLs to be loaded.
const loadWait = 3 * time.Second

var errNotLoaded = errors.New("the ACLs are not loaded yet, and the principal is not in super.users")

func (g *Guard) enforce(r rule) server.Rule {
	return func(ctx context.Context, req *server.Request, handle server.Handler) server.Answer {
		if g.cfg.Authorizer.IsSuperUser(req.Conn.Principal) {
			return handle(ctx, req)
		}
		c, err := g.newCheck(ctx, req.Conn, kmsg.NameForKey(req.Key))
		if err != nil {
			return server.Answer{Close: err}
		}
		req.Permissions, c.clientID = c, req.ClientID
		v := r(c, req.Body)
		if v.refusal != nil {
			return v.refusal()
		}
		if v.unrestricted {
			req.Permissions = nil
		}
		answer := handle(ctx, req)
		if v.amend == nil {
			return answer
		}
		return answer.Then(v.amend)
	}
}

// AdmitRaft reports whether a connection may carry a Raft stream.
func (g *Guard) AdmitRaft(conn *server.Conn) bool {
	if g.cfg.Authorizer.IsSuperUser(conn.Principal) {
		return true
	}
	c, err := g.newCheck(context.Background(), conn, "Raft")
	return err == nil && c.onCluster(kmsg.ACLOperationClusterAction)
}

func (g *Guard) newCheck(ctx context.Context, conn *server.Conn, api string) (*check, error) {
	if !g.awaitLoaded(ctx) {
		g.cfg.Log.Warn().Str("principal", conn.Principal).Stringer("address", conn.Address()).Str("api", api).
			Msg("refused a request because the ACLs are not loaded yet; controllers must list each other's principals in super.users")
		return nil, errNotLoaded
	}
	client := auth.Client{Principal: conn.Principal, Address: conn.Address()}
	return &check{guard: g, img: g.cfg.Image(), conn: conn, client: client, api: api}, nil
}

func (g *Guard) awaitLoaded(ctx context.Context) bool {
	return wait.IsClosed(g.cfg.Loaded) || wait.ReceiveWithin(ctx, g.cfg.Loaded, loadWait)
}

// check decides for one request. It implements server.Permissions.
type check struct {
	guard    *Guard
	img      *metadata.Image
	conn     *server.Conn
	client   auth.Client
	api      string
	clientID string

	// last is the previous decision, since a request names one topic for many partitions.
	last     question
	decision auth.Decision
	logged   bool
}

type question struct {
	op   kmsg.ACLOperation
	kind kmsg.ACLResourceType
	name string
}

// Allows implements server.Permissions.
func (c *check) Allows(op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool {
	if q := (question{op, kind, name}); q != c.last {
		c.last, c.decision, c.logged = q, c.guard.decide(c.img, c.client, q), false
	}
	return c.decision.Allowed
}

// Authorize implements server.Permissions.
func (c *check) Authorize(op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool {
	if !c.Allows(op, kind, name) && !c.logged {
		c.logged = true
		c.logDenial()
	}
	return c.decision.Allowed
}

var _ server.Refresher = (*check)(nil)

// Refresh makes later decisions use the newest image, and reports whether that is a different one.
// A parked fetch calls it, because the client chooses how long the fetch waits.
func (c *check) Refresh() bool {
	img := c.guard.cfg.Image()
	if img == c.img {
		return false
	}
	c.img, c.last = img, question{}
	return true
}

func (c *check) onCluster(op kmsg.ACLOperation) bool {
	return c.Authorize(op, kmsg.ACLResourceTypeCluster, auth.ClusterName)
}

// hasCluster is onCluster where another permission would do as well.
func (c *check) hasCluster(op kmsg.ACLOperation) bool {
	return c.Allows(op, kmsg.ACLResourceTypeCluster, auth.ClusterName)
}

// allowedAsNode reports whether an ACL grants ClusterAction, and none denies the operation.
// allow.everyone.if.no.acl.found does not make a client a node.
func (c *check) allowedAsNode(op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool {
	if !c.hasCluster(kmsg.ACLOperationClusterAction) || c.decision.Reason != auth.MatchingACL {
		return false
	}
	return c.Allows(op, kind, name) || c.decision.Reason != auth.MatchingACL
}

func (c *check) logDenial() {
	cfg := &c.guard.cfg
	if cfg.Denied != nil {
		cfg.Denied()
	}
	denial := audit.Denial{
		Principal: c.client.Principal, Address: c.client.Address, ClientID: c.clientID, API: c.api,
		Operation: c.last.op, ResourceType: c.last.kind, Resource: c.last.name, Rule: c.decision,
	}
	cfg.Audit.Denial(denial)
	message := "denied a request"
	if c.last.op == kmsg.ACLOperationClusterAction {
		message = "denied a request that only nodes may make; if the principal is a node's, add it to super.users"
	}
	cfg.Log.Warn().EmbedObject(denial).Msg(message)
}
