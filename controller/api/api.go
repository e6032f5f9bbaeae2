package api

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	shared "github.com/klamm/klamm/api"
	"github.com/klamm/klamm/controller"
	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/request/calls"
	"github.com/klamm/klamm/internal/request/clientquota"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// Timeouts of the APIs whose requests have none.
const (
	// heartbeatTimeout leaves a broker time for another heartbeat within its
	// session of 9 s.
	heartbeatTimeout = 4 * time.Second
	// requestTimeout is how long Kafka's brokers wait for the controller (request.timeout.ms).
	requestTimeout = 30 * time.Second
)

// Config configures the handlers.
type Config struct {
	Controller *controller.Controller
	// Applied, if set, delays the response to a change until a broker in this process has applied
	// the record at offset.
	//
	// Deprecated: klamm does not set it. A broker that forwards a change waits for its own
	// metadata.
	Applied func(ctx context.Context, offset int64) error
	// Listener is the name of the listener on which controllers reach each other.
	Listener string
	// Metadata is the log that observers fetch. If it is nil, they are not served.
	Metadata *MetadataLog
	// Loggers are this node's loggers.
	Loggers shared.Loggers
	// Quotas, if set, limit the rate of creations and deletions.
	Quotas *clientquota.Quotas
	// LookupHost resolves the hosts of IP quotas. If it is nil, the default resolver does.
	LookupHost func(ctx context.Context, host string) (addresses []string, err error)
	// Wrap, if set, adds access rules and quotas to the APIs. They also apply to the requests
	// inside an Envelope.
	Wrap func([]server.API) []server.API
	Log  zerolog.Logger
}

// caller is the client that sent a request, directly or through a broker. Its changes are logged
// under its name.
type caller struct {
	principal string
	address   netip.Addr
	clientID  string
}

// maxPrincipal leaves room for the address in the cause of a record.
const maxPrincipal = 200

// String names the caller in the causes of records.
func (c caller) String() string {
	name := c.principal[:min(len(c.principal), maxPrincipal)]
	if !c.address.IsValid() {
		return name
	}
	return name + " from " + c.address.String()
}

// call is one request, direct or forwarded.
type call struct {
	request  *server.Request
	body     kmsg.Request
	received time.Time
	caller   caller
}

// completion waits for the result of a call. It is called once. err is set in addition to the
// response if a forwarding broker must act on it.
type completion func(ctx context.Context) (resp kmsg.Response, err error)

// handler does the part of a call that must run in request order.
type handler func(c call) completion

type handlers struct {
	Config
	forwarded  map[int16]*server.API // the APIs that an Envelope may carry
	heartbeats heartbeatConns
	observers  observers
}

// APIs returns the APIs of the controller listener that are served here.
func APIs(cfg Config) []server.API {
	if cfg.LookupHost == nil {
		cfg.LookupHost = net.DefaultResolver.LookupHost
	}
	h := &handlers{Config: cfg, heartbeats: heartbeatConns{of: make(map[uint64]heartbeatSender)}}
	forwarded := map[int16]handler{
		int16(kmsg.CreateTopics):               h.createTopics,
		int16(kmsg.DeleteTopics):               h.deleteTopics,
		int16(kmsg.CreatePartitions):           h.createPartitions,
		int16(kmsg.DescribeQuorum):             h.describeQuorum,
		int16(kmsg.ElectLeaders):               h.electLeaders,
		int16(kmsg.AlterPartitionAssignments):  h.alterPartitionReassignments,
		int16(kmsg.ListPartitionReassignments): h.listPartitionReassignments,
		int16(kmsg.UnregisterBroker):           h.unregisterBroker,
		int16(kmsg.AlterConfigs):               h.alterConfigs,
		int16(kmsg.IncrementalAlterConfigs):    h.incrementalAlterConfigs,
		int16(kmsg.UpdateFeatures):             h.updateFeatures,
		int16(kmsg.AlterClientQuotas):          h.alterClientQuotas,
		int16(kmsg.AlterUserSCRAMCredentials):  h.alterUserScramCredentials,
		int16(kmsg.CreateACLs):                 h.createACLs,
		int16(kmsg.DeleteACLs):                 h.deleteACLs,
		int16(kmsg.UnregisterController):       h.unregisterController,
		int16(kmsg.CreateDelegationToken):      tokenAPI(h.createDelegationToken),
		int16(kmsg.RenewDelegationToken):       tokenAPI(h.renewDelegationToken),
		int16(kmsg.ExpireDelegationToken):      tokenAPI(h.expireDelegationToken),
	}
	if cfg.Metadata != nil {
		forwarded[int16(kmsg.AddRaftVoter)] = h.addRaftVoter
		forwarded[int16(kmsg.RemoveRaftVoter)] = h.removeRaftVoter
	}
	apis := []server.API{
		server.Serve(kmsg.BrokerRegistration, direct(h.registerBroker)),
		server.Serve(kmsg.BrokerHeartbeat, h.heartbeatOnConn),
		server.Serve(kmsg.ControllerRegistration, direct(h.registerController)),
		server.Serve(kmsg.AllocateProducerIDs, direct(h.allocateProducerIDs)),
		server.Serve(kmsg.AlterPartition, direct(h.alterPartition)),
		server.Serve(kmsg.AssignReplicasToDirs, direct(h.assignReplicasToDirs)),
		server.Serve(kmsg.Envelope, h.envelope),
	}
	if cfg.Metadata != nil {
		apis = append(apis, server.Serve(kmsg.Fetch, h.fetch), server.Serve(kmsg.FetchSnapshot, direct(h.fetchSnapshot)),
			server.Serve(kmsg.UpdateRaftVoter, direct(h.updateRaftVoter)))
	}
	for key, handle := range forwarded {
		api := server.Serve(kmsg.Key(key), direct(handle))
		if key == wire.DescribePolicies.Carrier.Int16() {
			api.Handle = calls.Require(wire.DescribePolicies, api.Handle)
		}
		apis = append(apis, api)
	}
	if cfg.Wrap != nil {
		apis = cfg.Wrap(apis)
	}
	h.forwarded = make(map[int16]*server.API)
	for _, api := range apis {
		if forwarded[api.Key] != nil {
			h.forwarded[api.Key] = &api
		}
	}
	return apis
}

// direct adapts a handler to the server. For a forwarded request, Answer.Close means that the
// broker should look for the active controller again.
func direct(h handler) server.Handler {
	return func(_ context.Context, req *server.Request) server.Answer {
		finish := h(call{
			request: req, body: req.Body, received: req.Received,
			caller: caller{principal: req.Conn.Principal, address: req.Conn.Address(), clientID: req.ClientID},
		})
		return server.Answer{Wait: func(ctx context.Context) server.Answer {
			resp, err := finish(ctx)
			if req.Forwarded && (protocol.CodeOf(err) == protocol.ErrNotController || ctx.Err() != nil) {
				return server.Answer{Close: protocol.ErrNotController}
			}
			return server.Answer{Response: resp}
		}}
	}
}

// deadline returns when a client's timeout expires. A timeout of 0 or less has already expired, so
// the request has no effect and gets REQUEST_TIMED_OUT, as in Kafka.
func (c call) deadline(timeoutMs int32) time.Time {
	return c.received.Add(saturate.Millis(timeoutMs))
}

// code returns the error code for a response. An error without a code is logged as a bug.
func (h *handlers) code(err error, api kmsg.Key) int16 {
	// The node is stopping or the client has disconnected. A client that still reads the response
	// tries another controller.
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return int16(protocol.ErrNotController)
	}
	if protocol.IsBug(err) {
		h.Log.Error().Err(err).Str("api", api.Name()).Msg("request failed")
	}
	return int16(protocol.CodeOf(err))
}
