package node

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/internal/request/access"
	"github.com/klamm/klamm/internal/request/audit"
	cluster "github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/telemetry"
)

// authorization is the node's authorizer and audit log. Either may be off.
type authorization struct {
	guard   *access.Guard
	audit   *audit.Log
	denials atomic.Int64
	// markLoaded lets clients other than super users in. It may be called repeatedly.
	markLoaded func()
	loaded     <-chan struct{} // closed by markLoaded, once the node has caught up with the metadata
}

func (n *node) openAuthorization(meta *metadata) (err error) {
	cfg, a := n.cfg.Authorization, &n.authorization
	if cfg.AuditLog != "" {
		a.audit, err = audit.Open(audit.Config{Path: cfg.AuditLog, MaxBytes: cfg.AuditLogBytes, Files: cfg.AuditLogFiles, Node: n.cfg.Node.ID}, n.asked)
		if err != nil {
			return err
		}
	}
	loaded := make(chan struct{})
	a.loaded, a.markLoaded = loaded, sync.OnceFunc(func() { close(loaded) })
	if cfg.Enabled {
		a.guard = access.New(access.Config{
			Authorizer: auth.Authorizer{SuperUsers: cfg.SuperUsers, AllowIfNoACL: cfg.AllowIfNoACL},
			Image:      meta.replayer.Image, Loaded: loaded, Audit: a.audit, Denied: func() { a.denials.Add(1) }, Log: n.asked,
		})
	}
	n.gauges.authorization.Store(a)
	return nil
}

// wrapAPIs adds to the handlers of a listener what applies to all of them.
func (n *node) wrapAPIs(kind protocol.ListenerKind, apis []server.API) []server.API {
	a := &n.authorization
	apis = a.audit.Watch(kind, apis)
	if a.guard != nil {
		apis = a.guard.Protect(kind, apis)
	}
	return n.quotas.Enforce(kind, apis)
}

// configure adds authorization and auditing to a listener.
func (a *authorization) configure(cfg *server.Config) {
	if a.audit != nil {
		cfg.OnLogin = a.audit.Login
	}
	if a.guard != nil {
		cfg.RequireAccessRules, cfg.AdmitHandover = true, a.guard.AdmitRaft
	}
}

// checkPeersAdmitted refuses a configuration with which the voters would deny each other. Their
// ACLs cannot help, because those are loaded only once there is a quorum.
func (n *node) checkPeersAdmitted(voters int) error {
	cfg, listener := n.cfg.Authorization, n.cfg.Listeners.Controller[0]
	authorizer := auth.Authorizer{SuperUsers: cfg.SuperUsers}
	if !cfg.Enabled || voters < 2 || listener.Protocol != "PLAINTEXT" || authorizer.IsSuperUser(server.Anonymous) {
		return nil
	}
	return fmt.Errorf("%s: authorizer.class.name is set and the controllers connect to listener %s as %[3]s, so they would deny each other. "+
		"Add %[3]s to super.users on every node, or secure the listener (docs/upgrading.md)", n.cfg.File, listener.Name, server.Anonymous)
}

// aclLoader tells when a controller's image is up to date. It implements replay.Subscriber.
type aclLoader struct {
	q           *quorum
	incarnation protocol.UUID
	markLoaded  func()
}

// Publish looks for this process's registration, which follows everything that was committed
// before its start. An older metadata.version has none; there, a record of the current leader does.
func (l aclLoader) Publish(_ *cluster.Delta, img *cluster.Image) {
	if own, ok := img.Controller(l.q.own.ID); ok && own.IncarnationID == l.incarnation {
		l.markLoaded()
	} else if img.Offset() >= 0 && !img.Level().HasControllerRegistration() {
		if leadership, _ := l.q.engine.Leadership(); leadership.Leader != protocol.NoNode && leadership.Epoch == img.Epoch() {
			l.markLoaded()
		}
	}
}

func (g *gauges) registerAuthorization(m *telemetry.Metrics) {
	count := func(of func(*authorization) int64) func() float64 {
		return func() float64 {
			if a := g.authorization.Load(); a != nil {
				return float64(of(a))
			}
			return 0
		}
	}
	m.Counter("klamm_authorization_denials_total", "Operations that the authorizer has denied.", count(func(a *authorization) int64 { return a.denials.Load() }))
	m.Counter("klamm_audit_events_lost_total", "Audit events that exceeded their rate or could not be written.", count(func(a *authorization) int64 { return a.audit.Lost() }))
}
