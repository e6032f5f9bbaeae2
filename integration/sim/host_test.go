package sim

import (
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/internal/request/clientquota"
	"github.com/klamm/klamm/internal/security"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// openHost opens what the roles of a node share, as cmd/node does, on a simulated disk. The node has no listeners yet.
func openHost(cfg *config.Config, clusterID string, fsys vfs.FS, clusterLog zerolog.Logger) (_ *host.Node, err error) {
	log := clusterLog.With().Int32("node", int32(cfg.Node.ID)).Logger()
	window := clientquota.Window{Num: 11, Size: time.Second}
	node := &host.Node{
		Config:     cfg,
		Static:     config.FromMap(cfg.Static),
		ClusterID:  clusterID,
		Log:        log,
		RequestLog: log,
		Quotas:     clientquota.New(clientquota.Config{Clients: window, Mutations: window}, log),
		Listeners:  noListeners{},
		CaughtUp:   func() {},
	}
	for _, path := range cfg.Dirs.Log {
		dir, err := storage.OpenDir(fsys, path, time.Now())
		if err != nil {
			return nil, err
		}
		node.Dirs = append(node.Dirs, dir)
	}
	if err := node.OpenMetadata(fsys, metadataDir); err != nil {
		return nil, err
	}
	node.Security, err = security.New(security.Config{Node: cfg, ClusterID: clusterID, Image: node.Metadata.Replayer.Image, Log: log})
	return node, err
}
