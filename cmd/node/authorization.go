package node

import (
	"sync/atomic"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/internal/request/access"
	"github.com/klamm/klamm/internal/request/audit"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/telemetry"
)

// authorization is the node's authorizer and audit log. Either may be off.
type authorization struct {
	guard   *access.Guard
	audit   atomic.Pointer[audit.Log] // the metrics are served before it is open
	denials atomic.Int64
	loaded  chan struct{} // closed once the node has caught up with the metadata
}

func (n *node) openAuthorization() error {
	cfg, a := n.Config.Authorization, &n.authorization
	if cfg.AuditLog != "" {
		log, err := audit.Open(audit.Config{
			Path: cfg.AuditLog, MaxBytes: cfg.AuditLogBytes, Files: cfg.AuditLogFiles,
			Node: n.Config.Node.ID, Image: n.Metadata.Replayer.Image, Tasks: &n.Tasks,
		}, n.RequestLog)
		if err != nil {
			return err
		}
		a.audit.Store(log)
	}
	if cfg.Enabled {
		a.guard = access.New(access.Config{
			Authorizer: auth.Authorizer{SuperUsers: cfg.SuperUsers, AllowIfNoACL: cfg.AllowIfNoACL},
			Image:      n.Metadata.Replayer.Image, Loaded: a.loaded, Audit: a.audit.Load(), Denied: func() { a.denials.Add(1) }, Log: n.RequestLog,
		})
	}
	return nil
}

// WrapAPIs adds to the handlers of a listener what applies to all of them.
func (n *node) WrapAPIs(kind protocol.ListenerKind, apis []server.API) []server.API {
	a := &n.authorization
	apis = a.audit.Load().Watch(kind, apis)
	if a.guard != nil {
		apis = a.guard.Protect(kind, apis)
	}
	return n.Quotas.Enforce(kind, apis)
}

// configure adds authorization and auditing to a listener.
func (a *authorization) configure(cfg *server.Config) {
	if log := a.audit.Load(); log != nil {
		cfg.OnLogin = log.Login
	}
	if a.guard != nil {
		cfg.RequireAccessRules, cfg.AdmitHandover = true, a.guard.AdmitRaft
	}
}

func (a *authorization) register(m *telemetry.Metrics) {
	m.Counter("klamm_authorization_denials_total", "Operations that the authorizer has denied.", func() float64 { return float64(a.denials.Load()) })
	m.Counter("klamm_audit_events_lost_total", "Audit events that exceeded their rate or could not be written.", func() float64 { return float64(a.audit.Load().Lost()) })
}
