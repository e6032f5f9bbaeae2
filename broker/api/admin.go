package api

import (
	"context"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	shared "github.com/klamm/klamm/api"
	"github.com/klamm/klamm/broker/controllerclient"
	"github.com/klamm/klamm/broker/internal/share"
	"github.com/klamm/klamm/broker/internal/txn"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/clientregexp"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// Forwarder sends a client's request to the active controller.
type Forwarder interface {
	Forward(ctx context.Context, f *controllerclient.Forwarded) (kmsg.Response, error)
}

// Expectation waits until topics have appeared or disappeared on this broker.
type Expectation interface {
	Wait(ctx context.Context, names []string) error
	Close()
}

// ProducerIDs allocates producer IDs.
type ProducerIDs interface {
	Next(ctx context.Context) (int64, error)
}

// Admin handles the requests for metadata, configs, topics, producer IDs, transactions and
// coordinators.
type Admin struct {
	NodeID    protocol.NodeID
	ClusterID string
	// Image returns the image that this broker's replicas have applied.
	Image func() *metadata.Image
	// Static holds the keys of server.properties.
	Static config.Lookup
	// TokenSecretKey is delegation.token.secret.key; empty disables tokens.
	TokenSecretKey string
	// ValidateSecurity, if set, checks that this broker could load the TLS and SASL
	// settings among all its proposed dynamic configs.
	ValidateSecurity func(configs map[string]string) error
	// Loggers handles the BROKER_LOGGER resource.
	Loggers shared.Loggers
	// RequestTimeout limits a forwarded request that has no timeout of its own
	// (request.timeout.ms). Default 30 s.
	RequestTimeout time.Duration
	// Forward sends requests to the controller.
	Forward Forwarder
	// ExpectTopics begins to watch for topics that appear or disappear. If it is nil, responses do
	// not wait for that.
	ExpectTopics func(appear bool, names []string) Expectation
	// CatchUp waits until this broker has applied what the controller had committed at the time of
	// the call. If it is nil, the local metadata counts as current.
	CatchUp func(ctx context.Context) error
	// ApplyReceived, if set, waits until this broker has applied the metadata that has reached its node.
	ApplyReceived func(ctx context.Context) error
	// AwaitCordon, if set, waits until the controller knows which of this broker's directories are cordoned.
	AwaitCordon func(ctx context.Context) error
	// ProducerIDs allocates the IDs of idempotent producers.
	ProducerIDs ProducerIDs
	// AutoCreate creates the unknown topics of Metadata requests. It is nil if
	// auto.create.topics.enable is false.
	AutoCreate *AutoCreate
	// InternalTopics, if set, creates the coordinators' topics on first use.
	InternalTopics *AutoCreate
	// Transactions is set by broker.APIs. Without it there is no transaction coordinator.
	Transactions *txn.Service
	// Shares is set by broker.APIs. Without it there is no share coordinator.
	Shares *share.Service
	Log    zerolog.Logger

	// patterns limits the work on the patterns of ListTransactions.
	patterns clientregexp.Queue
}

// APIs returns the handlers' entries for a server.
func (a *Admin) APIs() []server.API {
	if a.RequestTimeout == 0 {
		a.RequestTimeout = 30 * time.Second
	}
	return append(append(server.SASLAPIs(), a.transactionAPIs()...),
		a.metadataAPI(),
		server.Serve(kmsg.FindCoordinator, a.findCoordinator),
		server.Serve(kmsg.CreateTopics, a.createTopics),
		server.Serve(kmsg.DeleteTopics, a.deleteTopics),
		server.Serve(kmsg.InitProducerID, a.initProducerID),
		server.Serve(kmsg.DescribeQuorum, a.forwardAsIs),
		server.Serve(kmsg.CreatePartitions, a.forwardTimed),
		server.Serve(kmsg.ElectLeaders, a.forwardTimed),
		server.Serve(kmsg.AlterPartitionAssignments, a.forwardTimed),
		server.Serve(kmsg.ListPartitionReassignments, a.forwardTimed),
		server.Serve(kmsg.UnregisterBroker, a.forwardAsIs),
		server.Serve(kmsg.AlterConfigs, a.alterConfigs),
		server.Serve(kmsg.IncrementalAlterConfigs, a.incrementalAlterConfigs),
		server.Serve(kmsg.ListConfigResources, a.listConfigResources),
		server.Serve(kmsg.UpdateFeatures, a.forwardAsIs),
		server.Serve(kmsg.UnregisterController, a.forwardAsIs),
		server.Serve(kmsg.AddRaftVoter, a.forwardTimed),
		server.Serve(kmsg.RemoveRaftVoter, a.forwardAsIs),
		server.Serve(kmsg.DescribeTopicPartitions, a.describeTopicPartitions),
		server.Serve(kmsg.AlterClientQuotas, a.forwardAsIs),
		server.Serve(kmsg.DescribeClientQuotas, a.describeClientQuotas),
		server.Serve(kmsg.AlterUserSCRAMCredentials, a.forwardAndAwait),
		server.Serve(kmsg.DescribeUserSCRAMCredentials, a.describeUserScramCredentials),
		server.Serve(kmsg.CreateACLs, a.createACLs),
		server.Serve(kmsg.DeleteACLs, a.deleteACLs),
		server.Serve(kmsg.CreateDelegationToken, a.changeDelegationToken),
		server.Serve(kmsg.RenewDelegationToken, a.changeDelegationToken),
		server.Serve(kmsg.ExpireDelegationToken, a.changeDelegationToken),
		server.Serve(kmsg.DescribeDelegationToken, a.describeDelegationToken),
		server.Serve(kmsg.GetTelemetrySubscriptions, getTelemetrySubscriptions),
		server.Serve(kmsg.PushTelemetry, pushTelemetry),
	)
}
