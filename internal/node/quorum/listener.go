package quorum

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/klamm/klamm/api"
	"github.com/klamm/klamm/config"
	controllerapi "github.com/klamm/klamm/controller/api"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/internal/request/calls"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/raftlog"
)

func (c *controllerRole) serve(ctx context.Context, stage *host.Stage, listener config.Listener) error {
	env := api.Env{
		Kind:       protocol.ControllerListener,
		ClusterID:  c.ClusterID,
		NodeID:     c.Config.Node.ID,
		Authorizer: c.Config.Authorization.Enabled,
		Image:      c.Metadata.Replayer.Image,
		Controller: func() protocol.NodeID {
			leader, _ := c.Leader()
			return leader
		},
		KRaftVersion: c.Metadata.KRaftVersion,
		Static:       c.Static,
		StaticNames:  slices.Collect(maps.Keys(c.Config.Static)),
		Loggers:      api.Loggers{NodeID: c.Config.Node.ID, Level: c.LogLevel, Log: c.RequestLog},
	}
	log := &controllerapi.MetadataLog{
		ClusterID: c.ClusterID, Log: c.Metadata.Log, FS: c.Metadata.FS, Dir: c.Metadata.Dir,
		Leadership: c.engine.Leadership, Grown: c.Metadata.Replayer.Grown, Endpoint: c.endpointOn(listener.Name),
	}
	wrap := func(apis []server.API) []server.API { return c.Listeners.WrapAPIs(protocol.ControllerListener, apis) }
	apis := append(controllerapi.APIs(controllerapi.Config{Controller: c.controller, Metadata: log, Listener: c.Config.Listeners.Controller[0].Name, Loggers: env.Loggers, Quotas: c.Quotas, Wrap: wrap, Log: c.RequestLog}),
		wrap(append(server.SASLAPIs(), api.ApiVersions(env), c.withNodeProblems(api.DescribeCluster(env)), api.DescribeACLs(env), api.DescribeConfigs(env)))...)
	cfg := c.Listeners.ServerConfig(listener, protocol.ControllerListener)
	cfg.Security = c.Security.ControllerListener(listener)
	cfg.Preface = []byte(raftlog.Preface)
	cfg.Handover = c.engine.Accept
	srv, err := server.New(cfg, apis, c.RequestLog)
	if err != nil {
		return fmt.Errorf("listener %s: %w", listener, err)
	}
	ln, err := c.Listeners.Listen(ctx, listener)
	if err != nil {
		return err
	}
	stage.Run("listener "+listener.Name, func(ctx context.Context) error { return srv.Serve(ctx, ln) })
	return nil
}

// withNodeProblems makes a controller's DescribeCluster report its problems to a broker that asks.
func (c *controllerRole) withNodeProblems(describeCluster server.API) server.API {
	serve := func(context.Context, *server.Request, problem.Question) (problem.Report, error) {
		return problem.Report{Broker: int32(c.Config.Node.ID), Problems: c.NodeProblems()}, nil
	}
	return calls.Extend(describeCluster, calls.Handle(problem.ControllerCall, serve))
}
