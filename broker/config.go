package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// Controller sends a request to the active controller and returns the response, retrying until ctx
// ends. *controllerclient.Client implements it.
type Controller interface {
	Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
}

// Subscriber receives every metadata image in order, each with its delta.
type Subscriber interface {
	Publish(delta *metadata.Delta, img *metadata.Image)
}

// Config configures a Broker.
type Config struct {
	NodeID    protocol.NodeID
	ClusterID string
	// Rack is broker.rack, or nil.
	Rack *string
	// Endpoints are the advertised listeners.
	Endpoints []record.Endpoint
	// LogDirs are the IDs of the online log directories.
	LogDirs []protocol.UUID
	// Cordoned returns the log directories that take no new replicas
	// (cordoned.log.dirs). It is called for every image. Nil means none.
	Cordoned func() []protocol.UUID
	// PreviousEpoch is the broker epoch in the clean-shutdown markers, or −1 after an unclean
	// shutdown and at the first start. With −1 the controller removes the broker from every ISR
	// before it registers it.
	PreviousEpoch protocol.BrokerEpoch
	// RemoteStorage is set if the broker has an object store. It then registers support for
	// klamm.remote.version.
	RemoteStorage bool
	// Mirrors is set if the broker can reach the sources of mirrors. It then registers support for
	// klamm.mirror.version.
	Mirrors bool
	// LockID identifies a lock that this process holds until it has ended, among all locks on all
	// machines. A controller then sees that a restarted broker has replaced its previous process. It
	// may be empty.
	LockID string
	// StaticBackup is set if the static configuration has klamm.backup.interval.ms above 0.
	StaticBackup bool
	// Shared is config.Config.Shared, which the broker registers. If it is nil, the other nodes treat
	// this broker's static configuration as unknown.
	Shared map[string]string

	// HeartbeatInterval is how often a heartbeat is due
	// (broker.heartbeat.interval.ms, default 2 s). Some are sent sooner.
	HeartbeatInterval time.Duration
	// SessionTimeout is the time without heartbeats after which the controller fences the broker
	// (broker.session.timeout.ms, default 9 s). A heartbeat without a response is retried after a
	// quarter of it.
	SessionTimeout time.Duration
	// RegistrationTimeout is how long the first registration may take before the start fails
	// (initial.broker.registration.timeout.ms, default 60 s).
	RegistrationTimeout time.Duration
	// ControlledShutdown asks the controller to move leaderships away before the
	// broker stops (controlled.shutdown.enable).
	ControlledShutdown bool
	// ShutdownTimeout bounds the controlled shutdown while the controller responds. Kafka waits 5
	// minutes; the default is 30 s, because process supervisors seldom wait longer.
	ShutdownTimeout time.Duration
	// ShutdownSilence bounds it if no controller responds (default 5 s). The broker then stops
	// before its leaderships have moved. Clients notice that, but no record is lost.
	ShutdownSilence time.Duration
	// Retire is called before the handover, if there is another broker. It prepares the
	// coordinators for their move, and reports whether they have clients. If so, or if the
	// broker hands over a leadership, it responds and stays in the metadata for Farewell (default
	// 500 ms) after the handover, so that it can redirect clients. Retire's context ends after
	// RetireTimeout (default 1 s). It may be nil.
	Retire                  func(context.Context) bool
	RetireTimeout, Farewell time.Duration
	// NeedsLongFarewell reports whether the broker has clients that hang unless it redirects
	// them. The farewell then lasts HeartbeatInterval, which is its upper bound in Kafka. It
	// may be nil.
	NeedsLongFarewell func() bool
	// Lost is closed when the node's metadata log has failed. The broker then stops without
	// waiting, because no other broker takes over while it looks alive. It may be nil.
	Lost <-chan struct{}

	// Detection is optional.
	Detection Detection

	// Controller is only for registration and heartbeats; see package controllerclient.
	Controller Controller
	// Moved returns a channel that is closed when the active controller changes. A heartbeat is
	// then due, because the new controller detects this process's exit through the heartbeat
	// connection. It may be nil.
	Moved func() <-chan struct{}
	// Ended returns a channel that is closed when the connection of the last heartbeat ends. A
	// heartbeat is then due, because the controller takes that for a sign that this process has
	// exited. It may be nil.
	Ended func() <-chan struct{}
	// Requests is for all other requests to the controller, such as those for producer IDs.
	Requests Controller
	// Subscribe adds a subscriber to the metadata. Its first delta holds the whole image.
	Subscribe func(Subscriber)
	// Load opens the logs on disk, given an image that includes this registration. It may take
	// minutes, during which heartbeats continue. A stop cancels it only after an unclean shutdown.
	Load func(ctx context.Context, img *metadata.Image) error
	// Replicas apply the metadata once Load has returned.
	Replicas Replicas
	// Background tasks run from then until the controlled shutdown ends. The first error stops the
	// broker.
	Background []func(ctx context.Context) error
}

func (c *Config) setDefaults() {
	def := func(d *time.Duration, value time.Duration) {
		if *d == 0 {
			*d = value
		}
	}
	def(&c.HeartbeatInterval, 2*time.Second)
	def(&c.SessionTimeout, 9*time.Second)
	def(&c.RegistrationTimeout, time.Minute)
	def(&c.ShutdownTimeout, 30*time.Second)
	def(&c.ShutdownSilence, 5*time.Second)
	def(&c.RetireTimeout, time.Second)
	def(&c.Farewell, 500*time.Millisecond)
}
