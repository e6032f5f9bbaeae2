package role

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/klamm/klamm/broker"
	"github.com/klamm/klamm/broker/controllerclient"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/internal/node/ownname"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol/client"
)

// role is what a broker has before its logs are loaded.
type role struct {
	host.BrokerParams
	configs configs
	// Heartbeats have a client of their own, so that they never wait behind other requests.
	heartbeats, requests *controllerclient.Client
	broker               *broker.Broker

	// services is set by load. The broker calls nothing that uses it before then.
	services *services

	sockets sockets
}

// Run runs the broker until ctx ends and its controlled shutdown is complete. It then closes the
// listeners and the logs.
func Run(ctx context.Context, p host.BrokerParams) error {
	clients := p.ControllerClientConfig(p.Quorum)
	r := &role{
		BrokerParams: p,
		configs:      configs{node: p.Config.Node.ID, static: p.Static, listeners: p.Config.Listeners.Names()},
		heartbeats:   controllerclient.New(clients, p.Log),
		requests:     controllerclient.New(clients, p.Log),
	}
	defer r.heartbeats.Close()
	defer r.requests.Close()
	cfg, err := r.brokerConfig(ctx)
	if err != nil {
		return err
	}
	r.broker = broker.New(cfg, p.RequestLog)
	p.Created(r.broker)

	listeners := host.NewStage(ctx)
	ctx, cancel := listeners.Guard(ctx) // a listener that fails stops the broker
	defer cancel()
	listeners.Go(func(context.Context) error {
		select {
		case <-r.broker.Serving():
		case <-r.broker.Done():
			return nil
		}
		p.CaughtUp()
		return r.services.finishStart(ctx, listeners)
	})
	err = r.broker.Run(ctx)
	if r.services == nil {
		r.renewCleanMarks(cfg.PreviousEpoch)
		return errors.Join(err, listeners.Stop())
	}
	r.services.tasks.Wait()
	return errors.Join(err, listeners.Stop(), r.services.closeLogs())
}

// finishStart opens the listeners of a broker that has been unfenced, and creates the topics of its configuration.
func (s *services) finishStart(ctx context.Context, listeners *host.Stage) error {
	topics, err := s.newStartTopics()
	if err != nil {
		return err
	}
	// Once the port is open, a client could auto-create a topic with other settings. But other
	// brokers would take a closed port for a crash.
	alone := s.isAlone()
	if alone {
		topics.create(ctx)
	}
	if serve := s.Simulation.Serve; serve != nil {
		serve(s.apis())
	} else if err := s.openListeners(ctx, listeners); err != nil {
		return err
	}
	if !alone {
		topics.awaitBrokers(ctx)
		topics.create(ctx)
	}
	if ctx.Err() == nil {
		s.Ready()
		topics.retry(ctx)
	}
	return nil
}

// lockID identifies the lock of the first log directory.
func (r *role) lockID() string {
	dirs := r.LogDirs()
	if r.BootID == "" || r.LockFileID == nil || len(dirs) == 0 {
		return ""
	}
	file, ok := r.LockFileID(dirs[0].Path())
	if !ok {
		return ""
	}
	return r.BootID + " " + file
}

func (r *role) brokerConfig(ctx context.Context) (broker.Config, error) {
	cfg, dirs := r.Config, r.LogDirs()
	endpoints, err := r.Advertised(cfg.Listeners.Advertised, func() []string {
		if hosts := r.registeredHosts(ctx); hosts != nil {
			return hosts
		}
		return r.formattedHosts()
	})
	if err != nil {
		return broker.Config{}, err
	}
	b := broker.Config{
		NodeID:              cfg.Node.ID,
		ClusterID:           r.ClusterID,
		Endpoints:           endpoints,
		Cordoned:            r.cordonedDirIDs,
		PreviousEpoch:       previousEpoch(dirs),
		HeartbeatInterval:   cfg.Broker.HeartbeatInterval,
		SessionTimeout:      cfg.Controller.SessionTimeout,
		RegistrationTimeout: cfg.Broker.RegistrationTimeout,
		ControlledShutdown:  cfg.Broker.ControlledShutdown,
		RemoteStorage:       cfg.Remote.Enabled,
		Mirrors:             cfg.Mirrors.SourcesDir != "",
		LockID:              r.lockID(),
		StaticBackup:        cfg.Dynamic.Backup.Interval > 0,
		Shared:              cfg.Shared(),
		Detection:           r.detection(),
		Controller:          r.heartbeats,
		Ended:               r.heartbeats.Ended,
		Requests:            r.requests,
		Lost:                r.Lost,
		Moved: func() <-chan struct{} {
			_, changed := r.Quorum.Leader()
			return changed
		},
		Subscribe: func(s broker.Subscriber) { r.Metadata.Replayer.Subscribe(s) },

		Load:              r.load,
		Replicas:          r,
		Background:        []func(context.Context) error{func(ctx context.Context) error { return r.services.run(ctx) }},
		Retire:            func(ctx context.Context) bool { return r.services.retireGroups(ctx) },
		NeedsLongFarewell: func() bool { return r.services.transactions.HasCommittedOffsets() },
	}
	if cfg.Node.Rack != "" {
		b.Rack = &cfg.Node.Rack
	}
	for _, dir := range dirs {
		if dir.Err() == nil {
			b.LogDirs = append(b.LogDirs, dir.ID())
		}
	}
	return b, nil
}

// registeredHosts returns the hosts of the broker's last registration. On a new disk, only the controllers know them.
func (r *role) registeredHosts(ctx context.Context) []string {
	id, replayer := r.Config.Node.ID, r.Metadata.Replayer
	if hosts := ownname.OfBroker(id, replayer.Image(), r.Metadata.Dir); hosts != nil {
		return hosts
	}
	committed, err := broker.CommittedOffset(ctx, r.requests)
	if err != nil {
		return nil // The controllers of a new cluster may not run yet.
	}
	ctx, cancel := context.WithTimeout(ctx, r.Config.Broker.RegistrationTimeout)
	defer cancel()
	for replayer.Image().Offset() < committed && wait.Sleep(ctx, 10*time.Millisecond) {
	}
	return ownname.OfBroker(id, replayer.Image(), r.Metadata.Dir)
}

// formattedHosts returns the name that "storage format --standalone" has found for this machine, if it had to find one.
func (r *role) formattedHosts() []string {
	if !slices.ContainsFunc(r.Config.Listeners.AdvertisedController, func(l config.Listener) bool { return l.Host == "" }) {
		return nil
	}
	header, _, _, err := snapshot.ReadBootstrap(r.FS, r.Metadata.Dir)
	if voters := header.KRaft.Voters; err != nil || voters == nil || len(voters.Voters) != 1 {
		return nil // A checkpoint that cannot be read has stopped the controller's start.
	}
	return ownname.OfController(r.Config.Node.ID, metadata.Empty(), header.KRaft.Voters)
}

// Apply implements broker.Replicas.
func (r *role) Apply(delta *metadata.Delta, img *metadata.Image) { r.services.apply(delta, img) }

func (r *role) detection() (d broker.Detection) {
	if !r.DetectsEarly() {
		return d
	}
	d.PollWrites = func() int { return r.services.replicas.PollWrites() }
	d.PollRaftWrites = r.Quorum.PollWrites
	// The metadata log is often on the same disk, and an active controller must append to it.
	d.DiskHangs = r.Quorum.Resign
	d.Disconnect = r.sockets.disconnect
	if r.FencesEarly() {
		d.Dial = r.peerDialer("ping", client.Config{})
	}
	return d
}
