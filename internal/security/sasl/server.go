package sasl

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/auth/scram"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/finding"
	"github.com/klamm/klamm/internal/base/login"
	"github.com/klamm/klamm/internal/security/sasl/kerberos"
	"github.com/klamm/klamm/internal/security/sasl/oauth"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
)

// ServerConfig configures the mechanisms of one listener.
type ServerConfig struct {
	// Listener is the listener's name.
	Listener string
	// Get returns the value of a key with the listener's prefix, or else without it.
	Get config.Lookup
	// Static is like Get, but without dynamic configs. It is nil if Get has none. An OAuth
	// address that only a dynamic config names must be allowed by Properties.
	Static config.Lookup
	// JAASFile is the path of the JAAS file, if there is one.
	JAASFile string
	// Properties are the system properties of KAFKA_OPTS.
	Properties Properties
	// Image returns the current metadata. It may return nil before any is loaded.
	Image func() *metadata.Image
	// Bootstrap holds the records that the directory was formatted with. Their SCRAM
	// credentials count only until the image contains the cluster's first records.
	Bootstrap []record.Record
	// TokenSecret is delegation.token.secret.key. Without it, no token can log in.
	TokenSecret string
	// ClusterID makes all nodes give an unknown SCRAM user the same decoy salt.
	ClusterID string
	// Tasks, if set, gets the failures of Run.
	Tasks *failure.Board
	Log   zerolog.Logger
}

// Server holds the mechanisms of one listener.
type Server struct {
	listener   string
	tasks      *failure.Board
	mechanisms []login.Mechanism
}

// NewServer builds the mechanisms that sasl.enabled.mechanisms lists. It reads their files,
// but does not use the network.
func NewServer(cfg ServerConfig) (*Server, error) {
	cfg.Log = cfg.Log.With().Str("listener", cfg.Listener).Logger()
	enabled, ok := cfg.Get("sasl.enabled.mechanisms")
	if !ok {
		enabled = gssapiName
	}
	s := &Server{listener: cfg.Listener, tasks: cfg.Tasks}
	for name := range strings.SplitSeq(enabled, ",") {
		name = strings.TrimSpace(name)
		if name == "" || slices.ContainsFunc(s.mechanisms, func(m login.Mechanism) bool { return m.Name() == name }) {
			continue
		}
		mechanism, err := newMechanism(cfg, name)
		if err != nil {
			return nil, fmt.Errorf("listener %s: %s in sasl.enabled.mechanisms: %w", cfg.Listener, name, err)
		}
		s.mechanisms = append(s.mechanisms, mechanism)
	}
	if len(s.mechanisms) == 0 {
		return nil, fmt.Errorf("listener %s: sasl.enabled.mechanisms is empty; list at least one mechanism", cfg.Listener)
	}
	return s, nil
}

func newMechanism(cfg ServerConfig, name string) (login.Mechanism, error) {
	c, err := loadContext(ClientConfig{
		Mechanism: name, Listener: cfg.Listener, Get: cfg.Get, Static: cfg.Static,
		JAASFile: cfg.JAASFile, Properties: cfg.Properties, Log: cfg.Log,
	})
	if err != nil {
		return nil, err
	}
	switch name {
	case plainName:
		return newPlainServer(c)
	case scram256Name:
		return newScramServer(c, scram.SHA256, cfg)
	case scram512Name:
		return newScramServer(c, scram.SHA512, cfg)
	case oauthName:
		return oauth.NewServer(c.oauthConfig())
	}
	if err := c.checkServerHandler("authenticator.SaslServerCallbackHandler"); err != nil {
		return nil, err
	}
	krb5, err := c.kerberosConfig()
	if err != nil {
		return nil, err
	}
	return kerberos.NewServer(krb5)
}

// Mechanisms returns the mechanisms in the configured order.
func (s *Server) Mechanisms() []login.Mechanism { return s.mechanisms }

// Findings reports the keys and settings that the mechanisms skip or refuse. It may use the
// network, and must not be called together with Run.
func (s *Server) Findings(ctx context.Context) (all []finding.Finding) {
	for _, mechanism := range s.mechanisms {
		if checked, ok := mechanism.(login.Checked); ok {
			all = append(all, checked.Findings(ctx)...)
		}
	}
	return all
}

// Run refreshes what the mechanisms have cached, until ctx ends. It returns nil.
func (s *Server) Run(ctx context.Context) error {
	var tasks sync.WaitGroup
	for _, mechanism := range s.mechanisms {
		if refreshed, ok := mechanism.(login.Refreshed); ok {
			task := s.refreshTask(mechanism.Name())
			tasks.Go(func() {
				defer s.tasks.Report(task, nil)
				refreshed.Run(ctx, func(err error) { s.tasks.Report(task, err) })
			})
		}
	}
	<-ctx.Done()
	tasks.Wait()
	return nil
}

func (s *Server) refreshTask(mechanism string) failure.Task {
	return failure.Task{
		Work:     fmt.Sprintf("refresh the keys of %s on listener %s, so it refuses what newer keys have signed", mechanism, s.listener),
		Step:     "check the provider, and the way to it",
		Patience: time.Minute,
	}
}
