package security

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	franz "github.com/twmb/franz-go/pkg/sasl"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/security/certs"
	"github.com/klamm/klamm/internal/security/sasl"
	"github.com/klamm/klamm/protocol/server"
)

// The keys that name the mechanism of outgoing connections.
const (
	interBrokerMechanism = "sasl.mechanism.inter.broker.protocol"
	controllerMechanism  = "sasl.mechanism.controller.protocol"
)

// endpoint is the security of one listener name: of the connections that the node accepts
// under it, of those that it opens to its peers' listeners of that name, or of both.
type endpoint struct {
	listener config.Listener
	accepts  bool
	// mechanismKey is interBrokerMechanism or controllerMechanism if the node dials.
	mechanismKey string

	tls   atomic.Pointer[tlsSide]  // nil without TLS
	sasl  atomic.Pointer[saslSide] // nil without SASL
	stats server.LoginStats

	// reloadErr holds why the files of the TLS stores are not in use, or nil.
	reloadErr atomic.Pointer[error]

	// See dynamicForLocked. Security.applying guards usesFile.
	refused  atomic.Bool
	usesFile bool

	// What has been logged: the last error, and the expiry of a certificate.
	// Security.applying guards both.
	problem string
	expired time.Time
}

func (e *endpoint) dials() bool { return e.mechanismKey != "" }

func (e *endpoint) isSecured() bool { return e.listener.UsesTLS() || e.listener.UsesSASL() }

// tlsSide is what an endpoint's TLS settings were loaded into.
type tlsSide struct {
	settings map[string]string
	server   *certs.Server // nil unless the endpoint accepts
	client   *certs.Client // nil unless it dials
}

// saslSide is what an endpoint's SASL settings were loaded into. It is immutable.
type saslSide struct {
	settings   map[string]string
	server     *sasl.Server // nil unless the endpoint accepts
	mechanisms []server.Mechanism
	client     franz.Mechanism // nil unless it dials
}

// settings returns the endpoint's TLS keys and its SASL keys.
func (s *Security) settings(e *endpoint, dynamic map[string]string) (tlsKeys, saslKeys map[string]string) {
	saslKeys = config.SecuritySettings(e.listener, s.cfg.Node.Static, dynamic)
	tlsKeys = make(map[string]string)
	for name, value := range saslKeys {
		if strings.HasPrefix(name, "ssl.") || name == "security.providers" {
			tlsKeys[name] = value
			delete(saslKeys, name)
		}
	}
	return tlsKeys, saslKeys
}

// load returns the endpoint's sides for the given dynamic configs, without applying them.
// A side whose settings are unchanged is returned as it is.
func (s *Security) load(e *endpoint, dynamic map[string]string) (t *tlsSide, a *saslSide, err error) {
	if !e.isSecured() {
		return nil, nil, nil
	}
	dynamic, provided, err := s.resolve(e.listener, dynamic)
	if err != nil {
		return nil, nil, err
	}
	t, a, err = s.loadResolved(e, dynamic)
	return t, a, provided.hide(err)
}

// loadResolved is load for dynamic configs without references. Its error may quote provided values.
func (s *Security) loadResolved(e *endpoint, dynamic map[string]string) (t *tlsSide, a *saslSide, err error) {
	tlsKeys, saslKeys := s.settings(e, dynamic)
	if t = e.tls.Load(); e.listener.UsesTLS() && (t == nil || !maps.Equal(t.settings, tlsKeys)) {
		if t, err = s.loadTLS(e, tlsKeys); err != nil {
			return nil, nil, err
		}
	}
	if a = e.sasl.Load(); e.listener.UsesSASL() && (a == nil || !maps.Equal(a.settings, saslKeys)) {
		if a, err = s.loadSASL(e, saslKeys); err != nil {
			return nil, nil, err
		}
	}
	return t, a, nil
}

func (s *Security) loadTLS(e *endpoint, settings map[string]string) (*tlsSide, error) {
	t := &tlsSide{settings: settings}
	var err error
	if e.accepts {
		t.server, err = certs.NewServer(config.FromMap(settings))
	}
	if e.dials() && err == nil {
		t.client, err = certs.NewClient(config.FromMap(settings))
	}
	if err != nil {
		return nil, fmt.Errorf("listener %s: %w", e.listener.Name, err)
	}
	if t.server != nil {
		// While the quorum moves to another listener, peers dial one that this node does not.
		t.server.BetweenNodes = e.dials() || slices.Contains(s.cfg.Node.Listeners.ControllerNames, e.listener.Name)
	}
	if t.client != nil {
		t.client.BetweenNodes = true
	}
	if e.mechanismKey == interBrokerMechanism {
		if err := certs.CheckTrust(t.client, t.server); err != nil {
			return nil, fmt.Errorf("listener %s: brokers with these TLS settings could not connect to each other: %w", e.listener.Name, err)
		}
	}
	return t, nil
}

func (s *Security) loadSASL(e *endpoint, settings map[string]string) (*saslSide, error) {
	a, name := &saslSide{settings: settings}, e.listener.Name
	_, static := s.settings(e, nil)
	var err error
	if e.accepts {
		a.server, err = sasl.NewServer(sasl.ServerConfig{
			Listener: name, Get: config.FromMap(settings), Static: config.FromMap(static),
			JAASFile: s.properties.JAASFile(), Properties: s.properties,
			Image: s.cfg.Image, Bootstrap: s.cfg.Bootstrap, ClusterID: s.cfg.ClusterID, Tasks: s.cfg.Tasks,
			TokenSecret: strings.TrimSpace(s.cfg.Node.Static["delegation.token.secret.key"]), Log: s.cfg.Log,
		})
		if err != nil {
			return nil, err
		}
		for _, m := range a.server.Mechanisms() {
			a.mechanisms = append(a.mechanisms, server.Mechanism{Mechanism: m, MaxSession: maxSession(settings, m.Name())})
		}
	}
	if !e.dials() {
		return a, nil
	}
	mechanism := cmp.Or(strings.TrimSpace(settings[e.mechanismKey]), "GSSAPI")
	// A controller may offer other mechanisms than its peers while they are being changed.
	if e.mechanismKey == interBrokerMechanism && !a.offers(mechanism) {
		return nil, fmt.Errorf("listener %s: %s is %s, which is not in the listener's sasl.enabled.mechanisms", name, e.mechanismKey, mechanism)
	}
	a.client, err = sasl.NewClient(sasl.ClientConfig{
		Mechanism: mechanism, Listener: name, Get: config.FromMap(settings), Static: config.FromMap(static),
		JAASFile: s.properties.JAASFile(), Properties: s.properties, Log: s.cfg.Log,
	})
	if err != nil {
		return nil, fmt.Errorf("listener %s: %s: %w", name, e.mechanismKey, err)
	}
	return a, nil
}

func (a *saslSide) offers(mechanism string) bool {
	return slices.ContainsFunc(a.mechanisms, func(m server.Mechanism) bool { return m.Name() == mechanism })
}

// maxSession returns connections.max.reauth.ms, which a mechanism's prefix can override.
func maxSession(settings map[string]string, mechanism string) time.Duration {
	const key = "connections.max.reauth.ms"
	const longestMs = int64(100 * 365 * 24 * time.Hour / time.Millisecond)
	own := config.Layers{Static: func(name string) (string, bool) {
		value, ok := settings[strings.ToLower(mechanism)+"."+name]
		if !ok {
			value, ok = settings[name]
		}
		return value, ok
	}}
	return saturate.Millis(min(max(own.BrokerInt(key), 0), longestMs))
}

// forServer returns the security of the endpoint's listener, which follows later changes.
func (e *endpoint) forServer(failureDelay time.Duration) server.Security {
	secured := server.Security{FailureDelay: failureDelay, Stats: &e.stats}
	if e.listener.UsesTLS() {
		secured.TLS = func(ctx context.Context, conn net.Conn) (*tls.Conn, string, error) {
			return e.tls.Load().server.Handshake(ctx, conn)
		}
	}
	if a := e.sasl.Load(); a != nil {
		secured.SASL = func() []server.Mechanism { return e.sasl.Load().mechanisms }
		secured.MaxLoginFrame = int32(config.Layers{Static: config.FromMap(a.settings)}.BrokerInt("sasl.server.max.receive.size"))
	}
	return secured
}

// reload switches to stores whose files have changed.
func (t *tlsSide) reload() (changed bool, err error) {
	if t.server != nil {
		// The client reads the same files, so it must not take what the server refuses.
		if changed, err = t.server.Reload(); err != nil {
			return false, err
		}
	}
	if t.client == nil {
		return changed, nil
	}
	clientChanged, err := t.client.Reload()
	return changed || clientChanged, err
}

// checkReload returns the error that reload would return.
func (t *tlsSide) checkReload() error {
	if t.server != nil {
		return t.server.CheckReload()
	}
	return t.client.CheckReload()
}

// expiry is zero if there is no key store.
func (t *tlsSide) expiry() (_ time.Time, lifetime time.Duration) {
	if t.server != nil {
		return t.server.Expiry()
	}
	return t.client.Expiry()
}
