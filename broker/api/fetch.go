package api

import (
	"context"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/fetch"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/quota"
)

// FetchConfig holds the limits of Fetch. Zero values mean Kafka's defaults.
type FetchConfig struct {
	// MaxBytes limits the records of a response, whatever the client allows (fetch.max.bytes,
	// default 55 MiB). The first batch may exceed it.
	MaxBytes int32
	// SessionSlots limits the sessions (max.incremental.fetch.session.cache.slots, default 1000). A
	// client without a session sends all its partitions every time. A negative value disables
	// sessions.
	SessionSlots int
	// SessionPartitions limits the partitions in all sessions together. Default 4 million.
	SessionPartitions int
	// SessionIdle is how long a session is safe from eviction after its last use (Kafka's
	// MIN_INCREMENTAL_FETCH_SESSION_EVICTION_MS, 2 minutes).
	SessionIdle time.Duration
	// RackAware redirects consumers that name their rack to a follower in it
	// (replica.selector.class, KIP-392; default false).
	RackAware bool
	// Throttle limits the fetches of throttled, out-of-sync replicas
	// (leader.replication.throttled.rate). Default: none.
	Throttle *quota.Rate
	// Quota limits the responses of consumers. Default: none.
	Quota FetchQuota
}

// FetchQuota applies consumer_byte_rate.
type FetchQuota interface {
	// FetchAllowance returns the most bytes of records for a request, or 0 if the
	// response must be empty.
	FetchAllowance(req *server.Request) int
}

// Fetch handles the Fetch requests of consumers and followers.
type Fetch struct{ handler *fetch.Handler }

// NewFetch returns the handler for the partitions of this broker.
func NewFetch(cfg FetchConfig, images caughtUpSource, partitions followedSource, log zerolog.Logger) *Fetch {
	return &Fetch{fetch.New(fetch.Config{
		MaxBytes: cfg.MaxBytes, SessionSlots: cfg.SessionSlots, SessionPartitions: cfg.SessionPartitions, SessionIdle: cfg.SessionIdle,
		RackAware: cfg.RackAware, Throttle: cfg.Throttle, Quota: cfg.Quota,
	}, images, partitions, log)}
}

type (
	caughtUpSource interface{ fetch.Images }
	followedSource interface{ fetch.Partitions }
)

// API returns the handler's entry for a server.
func (h *Fetch) API() server.API { return server.Serve(kmsg.Fetch, h.handler.Handle) }

// Handle responds with the available records, or parks the request until there are enough or its
// wait time ends.
func (h *Fetch) Handle(ctx context.Context, req *server.Request) server.Answer {
	return h.handler.Handle(ctx, req)
}
