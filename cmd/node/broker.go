package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/klamm/klamm/broker"
	brokerapi "github.com/klamm/klamm/broker/api"
	"github.com/klamm/klamm/broker/controllerclient"
	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/coordinator/group"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/broker/replica/fetcher"
	"github.com/klamm/klamm/config"
	cluster "github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// brokerHalf is the broker with what it works on.
type brokerHalf struct {
	n            *node
	meta         *metadata
	controllers  controllers
	configs      configs
	store        *storage.Store // nil until the broker is registered
	cleaner      *storage.Cleaner
	replicas     *replica.Manager // likewise
	puller       *fetcher.Pool    // likewise
	heartbeats   *controllerclient.Client
	requests     *controllerclient.Client
	autoCreate   *brokerapi.AutoCreate
	groups       *coordinator.Coordinator
	groupImage   atomic.Pointer[cluster.Image] // published before the broker's own
	rebalances   group.Rebalances
	transactions *broker.Transactions
	shares       *broker.Shares
	throttles    throttles
	broker       *broker.Broker
}

// runBroker lives the broker's life, and its listeners' from the moment that it
// serves until it has been let go.
func (n *node) runBroker(ctx context.Context, below *stage, meta *metadata, c controllers) error {
	h := &brokerHalf{n: n, meta: meta, controllers: c, throttles: newThrottles(n.cfg.Replicas), configs: configs{
		node: n.cfg.Node.ID, static: config.FromMap(n.cfg.Static), listeners: n.cfg.Listeners.Names(),
	}}
	h.heartbeats, h.requests = n.controllerClient(c), n.controllerClient(c)
	defer h.heartbeats.Close()
	defer h.requests.Close()
	moved := func() <-chan struct{} {
		_, changed := c.Leader()
		return changed
	}
	if err := h.build(below, meta, moved); err != nil {
		return err
	}
	n.gauges.broker.Store(h.broker)

	clients := newStage(ctx)
	// A listener that fails stops the broker.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(clients.ctx, cancel)()
	opened := make(chan struct{})
	go func() {
		defer close(opened)
		select {
		case <-h.broker.Serving():
			n.authorization.markLoaded() // a broker serves only once it has caught up
			if err := h.serve(ctx, clients, meta); err != nil {
				clients.fail(err)
			} else {
				n.brokerReady()
			}
		case <-h.broker.Done():
		}
	}()
	err := h.broker.Run(ctx)
	<-opened
	return errors.Join(err, clients.stop(), h.closeLogs())
}

func (h *brokerHalf) build(below *stage, meta *metadata, moved func() <-chan struct{}) error {
	cfg := h.n.cfg
	endpoints, err := advertised(cfg.Listeners.Advertised)
	if err != nil {
		return err
	}
	dirs := h.n.logDirs()
	background := []func(context.Context) error{func(ctx context.Context) error {
		return h.store.Run(ctx, h.replicas.HighWatermarks)
	}}
	h.autoCreate = brokerapi.NewAutoCreate(cfg.Topics.NumPartitions, cfg.Topics.ReplicationFactor, cfg.Broker.RequestTimeout, h.requests, h.n.asked)
	h.internalTopics(h.autoCreate)
	h.groups = h.newGroups()
	background = append(background, h.autoCreate.Run, h.groups.Run, h.watchDirs, h.runCleaner, h.runRemovals, h.runHealing, h.runLag, func(ctx context.Context) error {
		return h.replicas.Run(ctx)
	}, func(ctx context.Context) error {
		return h.replicas.RunAssignments(ctx)
	}, func(ctx context.Context) error {
		return h.replicas.RunMoves(ctx)
	}, func(ctx context.Context) error {
		return h.transactions.Run(ctx)
	}, func(ctx context.Context) error {
		return h.shares.Run(ctx)
	})
	b := broker.Config{
		NodeID:              cfg.Node.ID,
		ClusterID:           h.n.cluster,
		Endpoints:           endpoints,
		Cordoned:            h.cordonedDirIDs,
		PreviousEpoch:       previousEpoch(dirs),
		HeartbeatInterval:   cfg.Broker.HeartbeatInterval,
		SessionTimeout:      cfg.Controller.SessionTimeout,
		RegistrationTimeout: cfg.Broker.RegistrationTimeout,
		ControlledShutdown:  cfg.Broker.ControlledShutdown,
		Detection:           h.detection(),
		Controller:          h.heartbeats,
		Moved:               moved,
		Ended:               h.heartbeats.Ended,
		Requests:            h.requests,
		Subscribe:           func(s broker.Subscriber) { meta.replayer.Subscribe(s) },
		Load:                h.checkAndLoad,
		Replicas:            h,
		Retire:              h.retireGroups,
		NeedsLongFarewell:   func() bool { return h.transactions.HasCommittedOffsets() },
		Lost:                below.ctx.Done(),
		Background:          background,
	}
	if cfg.Node.Rack != "" {
		b.Rack = &cfg.Node.Rack
	}
	for _, dir := range dirs {
		if dir.Err() == nil {
			b.LogDirs = append(b.LogDirs, dir.ID())
		}
	}
	h.broker = broker.New(b, h.n.asked)
	h.transactions = h.newTransactions()
	h.shares = h.newShares()
	return nil
}

// cordonedDirIDs returns the ids of the log directories that cordoned.log.dirs selects.
func (h *brokerHalf) cordonedDirIDs() []protocol.UUID {
	paths := h.configs.dynamic(h.meta.replayer.Image()).CordonedDirs
	var ids []protocol.UUID
	for _, dir := range h.n.logDirs() {
		if slices.ContainsFunc(paths, func(path string) bool { return filepath.Clean(path) == filepath.Clean(dir.Path()) }) {
			ids = append(ids, dir.ID())
		}
	}
	return ids
}

// advertised are the listeners as they are registered; one without a host is
// reached by this machine's name.
func advertised(listeners []config.Listener) ([]record.Endpoint, error) {
	var out []record.Endpoint
	for _, l := range listeners {
		if l.Host == "" {
			name, err := os.Hostname()
			if err != nil {
				return nil, fmt.Errorf("listener %s: advertised.listeners names no host, and this machine's name is unknown: %w", l, err)
			}
			l.Host = name
		}
		out = append(out, record.Endpoint{
			Name: l.Name, Host: l.Host, Port: uint16(l.Port), SecurityProtocol: securityProtocols[l.Protocol],
		})
	}
	return out, nil
}

// securityProtocols are the ids of SecurityProtocol.java.
var securityProtocols = map[string]int16{"PLAINTEXT": 0, "SSL": 1, "SASL_PLAINTEXT": 2, "SASL_SSL": 3}

// Apply implements broker.Replicas: it is called once the logs are loaded.
func (h *brokerHalf) Apply(delta *cluster.Delta, img *cluster.Image) {
	h.applyConfigs(delta, img)
	h.replicas.Apply(delta, img)
	h.recheckThrottle(delta)
	h.shares.Apply(delta, img) // first, because groups may initialize share partitions of new topics
	h.applyGroups(delta, img)
	h.transactions.Apply(delta, img)
}
