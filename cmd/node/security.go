package node

import (
	"os"
	"path/filepath"
	"time"

	"github.com/klamm/klamm/internal/security"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/storage/vfs"
	"github.com/klamm/klamm/telemetry"
)

// loadSecurity reads the stores and the JAAS configuration. It runs before any port opens.
func (n *node) loadSecurity() error {
	empty := metadata.Empty()
	cfg := security.Config{
		Node: n.Config, KafkaOpts: os.Getenv("KAFKA_OPTS"), ClusterID: n.ClusterID, Tasks: &n.Tasks, Log: n.RequestLog,
		Image: func() *metadata.Image {
			if r := n.replayer.Load(); r != nil {
				return r.Image()
			}
			return empty
		},
	}
	var err error
	if n.Config.Node.IsController {
		dir := filepath.Join(n.Config.Dirs.Metadata, metadataLogName)
		if _, cfg.Bootstrap, _, err = snapshot.ReadBootstrap(vfs.OS(), dir); err != nil {
			return err
		}
	}
	n.Security, err = security.New(cfg)
	return err
}

// registerSecurity adds the metrics of the listeners that use TLS or SASL.
func registerSecurity(m *telemetry.Metrics, s *security.Security) {
	counter := func(name, help string) *telemetry.Family {
		return &telemetry.Family{Name: "kafka_server_socket_server_metrics_" + name, Help: help, Counter: true}
	}
	succeeded := counter("successful_authentication_total", "Connections that authenticated.")
	withoutReauth := counter("successful_authentication_no_reauth_total", "SASL logins of clients that cannot re-authenticate.")
	failed := counter("failed_authentication_total", "Connections whose TLS handshake or first SASL login failed.")
	reauthenticated := counter("successful_reauthentication_total", "Successful re-authentications.")
	reauthFailed := counter("failed_reauthentication_total", "Failed re-authentications.")
	expired := counter("expired_connections_killed_count", "Connections closed for a request after their session had expired.")
	expiry := &telemetry.Family{Name: "klamm_tls_certificate_expiry_days", Help: "Days until the listener's certificate or one of its issuers expires; negative afterwards."}
	lifetime := &telemetry.Family{Name: "klamm_tls_certificate_lifetime_days", Help: "Days for which the certificate that expires first was issued."}
	m.Collect(func(emit telemetry.Emit) {
		for _, status := range s.Status() {
			if !status.Expiry.IsZero() {
				emit(expiry, time.Until(status.Expiry).Hours()/24, "listener", status.Listener)
				emit(lifetime, status.Lifetime.Hours()/24, "listener", status.Listener)
			}
			if logins := status.Logins; logins != nil {
				emit(succeeded, float64(logins.Succeeded.Load()), "listener", status.Listener)
				emit(withoutReauth, float64(logins.WithoutReauth.Load()), "listener", status.Listener)
				emit(failed, float64(logins.Failed.Load()), "listener", status.Listener)
				emit(reauthenticated, float64(logins.Reauthenticated.Load()), "listener", status.Listener)
				emit(reauthFailed, float64(logins.ReauthFailed.Load()), "listener", status.Listener)
				emit(expired, float64(logins.Expired.Load()), "listener", status.Listener)
			}
		}
	}, succeeded, withoutReauth, failed, reauthenticated, reauthFailed, expired, expiry, lifetime)
}
