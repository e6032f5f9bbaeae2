package role

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker"
	brokerapi "github.com/klamm/klamm/broker/api"
	"github.com/klamm/klamm/broker/coordinator/group"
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
	offsetsAPI := listOffsets.API()
	if s.tier != nil {
		listOffsets.RemoteTimeout, offsetsAPI = s.tier.LookupTimeout, s.tier.Serve(s.backup.Serve(offsetsAPI))
	}

	all := broker.APIConfig{
		Data: append(s.logDirAPIs(),
			s.transactions.Produce(brokerapi.NewProduce(b, s.replicas, log)).API(),
			brokerapi.NewFetch(fetch, b, s.replicas, log).API(),
			offsetsAPI,
			brokerapi.NewDeleteRecords(b, s.replicas, log).API(),
			brokerapi.NewOffsetForLeaderEpoch(b, s.replicas, log).API(),
			brokerapi.NewDescribeProducers(b, s.replicas).API(),
		),
		Groups:       append(groups.APIs(), shares.APIs()...),
		Transactions: s.transactions,
		Shares:       s.shares,
		MetadataLog:  &brokerapi.MetadataLog{Records: s.Metadata.Log, Committed: s.Metadata.Replayer.Replayed, FS: s.FS, Dir: s.Metadata.Dir, Log: log},

		Static:             s.Static,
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
	}
	if cfg.Topics.AutoCreate {
		all.AutoCreate = s.autoCreate
	}
	return s.Listeners.WrapAPIs(protocol.BrokerListener, b.APIs(all))
}

// logDirAPIs returns the APIs of the log directories. DescribeLogDirs also carries the reports of
// klamm's own services, for a client that asks.
func (s *services) logDirAPIs() []server.API {
	apis := brokerapi.NewLogDirs(s.broker, s.replicas, s.store, s.replicas, s.RequestLog).APIs()
	describe := &apis[slices.IndexFunc(apis, func(api server.API) bool { return api.Key == int16(kmsg.DescribeLogDirs) })]
	if s.tier != nil {
		*describe = s.withRemoteReport(*describe)
	}
	if s.mirrors != nil {
		*describe = s.mirrors.Serve(*describe)
	}
	*describe = s.balancer.Serve(*describe)
	return brokerapi.WithLogReports(s.replicas, apis)
}
