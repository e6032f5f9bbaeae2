package security

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/security/certs"
	"github.com/klamm/klamm/protocol"
)

// Validate checks that the node could load next as its dynamic configs, and that its peers
// would still accept its certificates. It changes nothing.
func (s *Security) Validate(next map[string]string) error {
	layers := s.cfg.Image().Layers(s.cfg.Node.Node.ID, config.FromMap(s.cfg.Node.Static))
	layers.Broker = config.FromMap(next)
	// config.ValidateDynamic has refused a change that makes the list invalid.
	listeners, _ := config.BrokerListeners(layers)
	endpoints := slices.DeleteFunc(s.all(), func(e *endpoint) bool {
		return e.accepts && e != s.metrics && !slices.Contains(s.cfg.Node.Listeners.ControllerNames, e.listener.Name)
	})
	for _, l := range listeners {
		endpoints = append(endpoints, s.endpointOf(l))
	}
	next = withProviders(s.cfg.Image(), next)
	for _, e := range endpoints {
		err := s.validate(e, next)
		if _, secret := errors.AsType[providedError](err); secret {
			s.cfg.Log.Warn().Err(err).Str("listener", e.listener.Name).Msg("refused new security settings")
			err = fmt.Errorf("listener %s: the settings cannot be loaded with the values from config providers; the broker's log has the reason", e.listener.Name)
		}
		if err != nil {
			return protocol.Errorf(protocol.ErrInvalidRequest, "Invalid dynamic configuration: %s", err)
		}
	}
	return nil
}

func (s *Security) validate(e *endpoint, next map[string]string) error {
	if !e.isSecured() {
		return nil
	}
	next, provided, err := s.resolve(e.listener, next)
	if err != nil {
		return err
	}
	return provided.hide(s.validateResolved(e, next))
}

func (s *Security) validateResolved(e *endpoint, next map[string]string) error {
	old := e.tls.Load()
	t, _, err := s.loadResolved(e, next)
	if err != nil || old == nil {
		return err
	}
	if t == old {
		if !namesStore(e.listener, next) {
			return nil
		}
		// Setting a location to its present value asks for the file to be read again.
		if t, err = s.loadTLS(e, old.settings); err != nil {
			return err
		}
		if err := old.checkReload(); err != nil {
			return fmt.Errorf("listener %s: %w", e.listener.Name, err)
		}
	}
	if e.accepts {
		err = old.server.CheckReplacement(t.server)
	}
	// Peers that have not changed yet must accept the new stores, in both directions.
	if err == nil && e.accepts && e.dials() && certs.CheckTrust(old.client, old.server) == nil {
		if err = errors.Join(certs.CheckTrust(old.client, t.server), certs.CheckTrust(t.client, old.server)); err != nil {
			err = fmt.Errorf("nodes with the old and the new TLS settings could not connect to each other; add a new CA to the trust stores first: %w", err)
		}
	}
	if err != nil {
		return fmt.Errorf("listener %s: %w", e.listener.Name, err)
	}
	return nil
}

// namesStore reports whether dynamic configs name a store file for a listener.
func namesStore(l config.Listener, dynamic map[string]string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(config.SecuritySettings(l, nil, dynamic))), func(key string) bool {
		return strings.HasSuffix(key, "store.location")
	})
}
