package role

import (
	"cmp"
	"maps"
	"slices"

	"github.com/klamm/klamm/broker"
	brokerapi "github.com/klamm/klamm/broker/api"
	"github.com/klamm/klamm/broker/coordinator/group"
	"github.com/klamm/klamm/internal/request/calls"
	"github.com/klamm/klamm/internal/wire/remotereport"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// apis returns everything that the broker's listeners serve. Broker.APIs adds the APIs that
// read or change metadata, which brokerapi.Admin lists.
func (s *services) apis() []server.API {
	cfg, b, log := s.Config, s.broker, s.RequestLog
	fetch := brokerapi.FetchConfig{
		MaxBytes: cfg.Broker.FetchMaxBytes, RackAware: cfg.Broker.RackAware, Throttle: s.throttles.leader, Quota: s.Quotas,
		// A configured 0 means no sessions, which FetchConfig writes as -1.
		SessionSlots: cmp.Or(cfg.Broker.FetchSessions, -1), SessionPartitions: s.Budget.SessionPartitions,
	}
	groups := brokerapi.NewGroups(b, s.groups, log)
	groups.Forward = s.requests
	groups.Disabled = map[string]bool{group.Consumer: cfg.Groups.DisableConsumer, group.Streams: cfg.Groups.DisableStreams}
	shares := s.shares.Handlers(groups, int(cfg.Broker.FetchMaxBytes), s.Quotas)
	groups.Shares = shares
	listOffsets := brokerapi.NewListOffsets(b, s.replicas, log)
	if s.tier != nil {
		listOffsets.RemoteTimeout = s.tier.LookupTimeout
	}

	all := broker.APIConfig{
		Data: append(brokerapi.NewLogDirs(b, s.replicas, s.store, s.replicas, log).APIs(),
			s.transactions.Produce(brokerapi.NewProduce(b, s.replicas, log)).API(),
			brokerapi.NewFetch(fetch, b, s.replicas, log).API(),
			listOffsets.API(),
			brokerapi.NewDeleteRecords(b, s.replicas, log).API(),
			brokerapi.NewOffsetForLeaderEpoch(b, s.replicas, log).API(),
			brokerapi.NewDescribeProducers(b, s.replicas).API(),
		),
		Groups:       append(groups.APIs(), shares.APIs()...),
		Transactions: s.transactions,
		Shares:       s.shares,
		MetadataLog:  &brokerapi.MetadataLog{Records: s.Metadata.Log, Committed: s.Metadata.Replayer.Replayed, FS: s.FS, Dir: s.Metadata.Dir, Log: log},

		Static:             s.Static,
		StaticNames:        slices.Collect(maps.Keys(s.Config.Static)),
		KRaftVersion:       s.Metadata.KRaftVersion,
		RequestTimeout:     cfg.Broker.RequestTimeout,
		TokenSecretKey:     cfg.Tokens.SecretKey,
		LogLevel:           s.LogLevel,
		Forward:            s.requests,
		InternalTopics:     s.autoCreate,
		ValidateSecurity:   s.Security.Validate,
		Problems:           s.problems,
		ControllerProblems: s.controllerProblems,
		Backup:             s.backupSummary,
		Voters:             s.voters,
	}
	all.Data = calls.ExtendAll(all.Data, s.callHandlers(shares)...)
	if cfg.Topics.AutoCreate {
		all.AutoCreate = s.autoCreate
	}
	return s.Listeners.WrapAPIs(protocol.BrokerListener, b.APIs(all))
}

// callHandlers returns the handlers of klamm's own requests. Broker.APIs adds those that DescribeCluster carries.
func (s *services) callHandlers(shares *brokerapi.Shares) []calls.Handler {
	handlers := append(brokerapi.LogReportHandlers(s.replicas, s.replicas), s.balancer.Handlers()...)
	if s.tier != nil {
		handlers = append(handlers, s.tier.Handler(), s.backup.Handler(), calls.Handle(remotereport.Call, s.serveRemoteReport))
	}
	if s.mirrors != nil {
		handlers = slices.Concat(handlers, s.mirrors.Handlers(), shares.MirrorHandlers())
	}
	return handlers
}
