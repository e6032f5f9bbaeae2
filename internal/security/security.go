package security

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	franz "github.com/twmb/franz-go/pkg/sasl"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/finding"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/security/sasl"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol/server"
)

// Config is what a Security is made from. Only Node is needed to check a configuration.
type Config struct {
	Node *config.Config
	// KafkaOpts is the variable KAFKA_OPTS, whose -D options can name a JAAS file.
	KafkaOpts string
	ClusterID string
	// Image returns the newest metadata, for dynamic configs, SCRAM credentials and tokens.
	Image func() *metadata.Image
	// Bootstrap holds the records that a controller was formatted with. Controllers log in
	// with their SCRAM credentials until the quorum has committed its first records.
	Bootstrap []record.Record
	// Tasks, if set, gets the failures of the SASL mechanisms' background work.
	Tasks *failure.Board
	Log   zerolog.Logger
}

// Security holds the TLS and SASL of one node. It is safe for concurrent use.
type Security struct {
	cfg        Config
	properties sasl.Properties
	wake       chan struct{} // size 1: Run has something to do
	// peers are the endpoints that the node dials, by listener name. The map is immutable.
	peers   map[string]*endpoint
	metrics *endpoint // nil unless the metrics listener uses TLS
	// stored stands in for the image's dynamic configs until the node has replayed its log.
	stored atomic.Pointer[storedConfigs]
	unread []finding.Finding // why New did not use dynamic configs

	// applying serializes changes of the endpoints' sides, which read files. Take it before mu.
	applying sync.Mutex
	logged   []finding.Finding

	mu        sync.Mutex
	endpoints map[string]*endpoint // by listener name, without metrics
}

// New loads what the configuration names, with the dynamic configs that the node has stored.
// It reads files and opens no connection.
func New(cfg Config) (*Security, error) {
	if cfg.Image == nil {
		cfg.Image = metadata.Empty
	}
	s := &Security{
		cfg: cfg, properties: sasl.ParseProperties(cfg.KafkaOpts), wake: make(chan struct{}, 1),
		peers: make(map[string]*endpoint), endpoints: make(map[string]*endpoint),
	}
	listeners := cfg.Node.Listeners
	for _, l := range slices.Concat(listeners.Broker, listeners.Controller) {
		s.endpoints[l.Name] = &endpoint{listener: l, accepts: true}
	}
	if e := s.endpoints[listeners.InterBroker]; e != nil {
		e.mechanismKey, s.peers[listeners.InterBroker] = interBrokerMechanism, e
	}
	if names := listeners.ControllerNames; len(names) > 0 {
		if s.endpoints[names[0]] == nil {
			s.endpoints[names[0]] = &endpoint{listener: config.Listener{Name: names[0], Protocol: listeners.ControllerProtocol}}
		}
		e := s.endpoints[names[0]]
		e.mechanismKey, s.peers[names[0]] = controllerMechanism, e
	}
	if cfg.Node.Telemetry.MetricsTLS {
		s.metrics = &endpoint{listener: config.Listener{Name: config.MetricsListenerName, Protocol: "SSL"}, accepts: true}
	}
	if slices.ContainsFunc(s.all(), (*endpoint).isSecured) {
		s.readStored()
	}
	var errs []error
	for _, e := range s.all() {
		errs = append(errs, s.start(e))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("%s: %w", cfg.Node.File, err)
	}
	return s, nil
}

// start loads an endpoint for the first time. If its dynamic configs cannot be loaded, it falls
// back on the file, so that the node can reach the quorum and learn of a correction.
func (s *Security) start(e *endpoint) error {
	dynamic := s.dynamic()
	_, err := s.applyLocked(e, dynamic)
	if err == nil || len(config.SecuritySettings(e.listener, nil, dynamic)) == 0 {
		return err
	}
	err = fmt.Errorf("with the dynamic configs of node %d: %w", s.cfg.Node.Node.ID, err)
	if _, staticErr := s.applyLocked(e, nil); staticErr != nil {
		return errors.Join(staticErr, err)
	}
	level := finding.Warning
	if slices.Contains(s.cfg.Node.Listeners.Broker, e.listener) {
		level = finding.Blocker // see BrokerListener
	}
	s.unread = append(s.unread, finding.New(level, "%v; %s", err, s.repairAdvice(e.listener, dynamic)))
	return nil
}

// all returns the endpoints in the order of their names, and that of the metrics last.
func (s *Security) all() []*endpoint {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []*endpoint
	for _, name := range slices.Sorted(maps.Keys(s.endpoints)) {
		all = append(all, s.endpoints[name])
	}
	if s.metrics != nil {
		all = append(all, s.metrics)
	}
	return all
}

// endpointOf returns the endpoint of a listener, or a new one that is not registered.
func (s *Security) endpointOf(l config.Listener) *endpoint {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.endpoints[l.Name]; e != nil && e.listener.Protocol == l.Protocol {
		return e
	}
	return &endpoint{listener: l, accepts: true}
}

// applyLocked switches an endpoint to the given dynamic configs. The caller holds applying.
func (s *Security) applyLocked(e *endpoint, dynamic map[string]string) (changed bool, err error) {
	t, a, err := s.load(e, dynamic)
	if err != nil {
		return false, err
	}
	oldTLS, oldSASL := e.tls.Swap(t), e.sasl.Swap(a)
	return t != oldTLS || a != oldSASL, nil
}

// ControllerListener returns the security of a controller listener. Dynamic configs that
// cannot be loaded do not keep it closed, because correcting them takes a quorum.
func (s *Security) ControllerListener(l config.Listener) server.Security {
	return s.endpointOf(l).forServer(s.cfg.Node.Network.FailedLoginDelay)
}

// BrokerListener returns the security of a broker listener that is about to open. It fails
// if the dynamic configs cannot be loaded.
func (s *Security) BrokerListener(l config.Listener) (server.Security, error) {
	s.applying.Lock()
	defer s.applying.Unlock()
	s.stored.Store(nil) // the broker has caught up, and its log may have been truncated
	e := s.endpointOf(l)
	dynamic := s.dynamic()
	if _, err := s.applyLocked(e, dynamic); err != nil {
		if len(keysOf(l, dynamic)) > 0 {
			err = fmt.Errorf("%w; %s", err, s.repairAdvice(l, dynamic))
		}
		return server.Security{}, err
	}
	s.mu.Lock()
	s.endpoints[l.Name] = e
	s.mu.Unlock()
	wait.Signal(s.wake)
	return e.forServer(s.cfg.Node.Network.FailedLoginDelay), nil
}

// Forget drops a broker listener that has been closed.
func (s *Security) Forget(listener string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.peers[listener] == nil {
		delete(s.endpoints, listener)
	}
}

// Handshake is the client's side of a TLS handshake.
type Handshake = func(ctx context.Context, conn net.Conn, host string) (*tls.Conn, error)

// PeerTLS returns the handshake for the peers' listeners of that name, or nil if they do
// not use TLS. It follows later changes.
func (s *Security) PeerTLS(listener string) Handshake {
	e := s.peers[listener]
	if e == nil || !e.listener.UsesTLS() {
		return nil
	}
	return func(ctx context.Context, conn net.Conn, host string) (*tls.Conn, error) {
		return e.tls.Load().client.Handshake(ctx, conn, host)
	}
}

// PeerLogin returns the current login for the peers' listeners of that name, or nil if they
// do not use SASL.
func (s *Security) PeerLogin(listener string) franz.Mechanism {
	if e := s.peers[listener]; e != nil && e.listener.UsesSASL() {
		return e.sasl.Load().client
	}
	return nil
}

// IsOwnPrincipal reports whether this node has a principal on its peers' listeners of that name, if they are
// configured like its own. It is false for Kerberos and OAuth, where only a login shows the principal.
func (s *Security) IsOwnPrincipal(listener, principal string) bool {
	switch e := s.peers[listener]; {
	case e == nil || !e.accepts:
		return false
	case e.listener.UsesSASL():
		login, ok := e.sasl.Load().client.(sasl.UserLogin)
		return ok && principal == "User:"+login.User
	case e.listener.UsesTLS():
		return e.tls.Load().server.IsOwnPrincipal(principal)
	}
	return false
}

// MetricsTLS returns the TLS configuration of the metrics listener, or nil for plain HTTP.
func (s *Security) MetricsTLS() *tls.Config {
	if s.metrics == nil {
		return nil
	}
	return &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		return s.metrics.tls.Load().server.TLSConfig().GetConfigForClient(hello)
	}}
}

// Status describes a listener name that uses TLS or SASL.
type Status struct {
	Listener string
	// Logins is nil unless the node accepts Kafka connections under the name.
	Logins *server.LoginStats
	// Expiry is when the certificate expires, or zero if there is none. Lifetime is the length of its validity.
	Expiry   time.Time
	Lifetime time.Duration
	// ReloadErr says why the files of the TLS stores are not in use, or is nil.
	ReloadErr error
}

// Status returns the state of all secured listeners, for the metrics and for health.
func (s *Security) Status() []Status {
	var all []Status
	for _, e := range s.all() {
		status := Status{Listener: e.listener.Name}
		if t := e.tls.Load(); t != nil {
			status.Expiry, status.Lifetime = t.expiry()
		} else if !e.listener.UsesSASL() {
			continue
		}
		if err := e.reloadErr.Load(); err != nil {
			status.ReloadErr = *err
		}
		if e.accepts && e != s.metrics {
			status.Logins = &e.stats
		}
		all = append(all, status)
	}
	return all
}
