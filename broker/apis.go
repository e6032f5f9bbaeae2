package broker

import (
	"context"
	"slices"
	"time"

	"github.com/klamm/klamm/api"
	brokerapi "github.com/klamm/klamm/broker/api"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// APIConfig has the dependencies of a broker's handlers, other than the broker itself.
type APIConfig struct {
	// Static are the keys of server.properties.
	Static config.Lookup
	// StaticNames lists those keys.
	StaticNames []string
	// LogLevel is what the BROKER_LOGGER config reads and sets; nil is the level of the process.
	LogLevel api.LogLevel
	// ValidateSecurity is that of brokerapi.Admin.
	ValidateSecurity func(configs map[string]string) error
	// RequestTimeout bounds a forwarded request that has no timeout of its own (request.timeout.ms,
	// default 30 s).
	RequestTimeout time.Duration
	// Forward sends clients' requests to the controller.
	Forward brokerapi.Forwarder
	// AutoCreate creates the topics that Metadata requests name. It is nil if
	// auto.create.topics.enable is false. Its Run belongs to Config.Background.
	AutoCreate *brokerapi.AutoCreate
	// InternalTopics creates the topics of coordinators. Its Run also belongs to Config.Background.
	InternalTopics *brokerapi.AutoCreate
	// Transactions, if set, adds the APIs of transactions. See also Transactions.Produce.
	Transactions *Transactions
	// Shares, if set, lets FindCoordinator find share coordinators. See also Shares.Handlers.
	Shares *Shares
	// TokenSecretKey is delegation.token.secret.key; empty disables tokens.
	TokenSecretKey string
	// KRaftVersion returns the finalized kraft.version. Nil means 0.
	KRaftVersion func() int16
	// MetadataLog, if set, lets clients read the broker's copy of the metadata log.
	MetadataLog *brokerapi.MetadataLog
	// Problems, if set, lists what is wrong with this broker, for admin clients.
	Problems func() []problem.Problem
	// Backup, if set, describes the backup beside the problems. It returns nil if that is off.
	Backup func() *problem.Backup
	// ControllerProblems, if set, requests the problems of controllers. It returns within seconds.
	ControllerProblems func(ctx context.Context, ids []int32) []problem.Problem
	// Voters, if set, lists the voters of the quorum beside the problems.
	Voters func() []protocol.NodeID
	// Data are the APIs about records (Produce, Fetch, ListOffsets), and Groups
	// those of the coordinators.
	Data, Groups []server.API
}

// APIs returns what the broker's listeners serve.
func (b *Broker) APIs(cfg APIConfig) []server.API {
	authorizer, _ := cfg.Static("authorizer.class.name")
	env := api.Env{
		Kind: protocol.BrokerListener, ClusterID: b.cfg.ClusterID, NodeID: b.cfg.NodeID, Image: b.Image, KRaftVersion: cfg.KRaftVersion, Authorizer: authorizer != "",
		Static: cfg.Static, StaticNames: cfg.StaticNames, Loggers: api.Loggers{NodeID: b.cfg.NodeID, Level: cfg.LogLevel, Log: b.log},
	}
	admin := &brokerapi.Admin{
		NodeID: b.cfg.NodeID, ClusterID: b.cfg.ClusterID, Image: b.Image, Loggers: env.Loggers,
		Static: cfg.Static, RequestTimeout: cfg.RequestTimeout, Forward: cfg.Forward, ProducerIDs: b.producerIDs, AutoCreate: cfg.AutoCreate, InternalTopics: cfg.InternalTopics, Log: b.log,
		CatchUp: b.CatchUp, ApplyReceived: b.applyReceived, TokenSecretKey: cfg.TokenSecretKey, ValidateSecurity: cfg.ValidateSecurity,
		AwaitCordon: b.awaitCordon,
		ExpectTopics: func(appear bool, names []string) brokerapi.Expectation {
			return b.applied.ExpectTopics(appear, names)
		},
	}
	if cfg.Transactions != nil {
		admin.Transactions = cfg.Transactions.service
	}
	if cfg.Shares != nil {
		admin.Shares = cfg.Shares.service
	}
	describeCluster := api.DescribeCluster(env)
	if cfg.MetadataLog != nil {
		describeCluster = cfg.MetadataLog.Extend(describeCluster)
	}
	if cfg.Problems != nil {
		describeCluster = b.withProblems(describeCluster, cfg)
	}
	always := []server.API{b.withPings(api.ApiVersions(env)), describeCluster, api.DescribeACLs(env), api.DescribeConfigs(env)}
	return append(always, b.withRelease(slices.Concat(admin.APIs(), cfg.Data, cfg.Groups))...)
}
