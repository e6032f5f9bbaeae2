package host

import (
	"path/filepath"
	"time"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/coordinator/group"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/system"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/backend"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol/client"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// Platform is all that differs between a broker on a machine and one in the simulation.
type Platform struct {
	FS vfs.FS
	// BootID changes when the machine has restarted, and so may have lost unsynced writes.
	BootID string
	// LockFileID tells the lock file of a log directory from all other open files of the machine. It may be nil.
	LockFileID func(dir string) (id string, ok bool)
	// Now is the wall clock of the logs and of retention.
	Now func() time.Time
	// Peers returns the function that connects to the inter-broker listeners of other brokers.
	Peers func(client.Config) Connect
	// Bucket is nil without remote storage, and Source is nil without klamm.remote.source.url.
	Bucket, Source objectstore.Store
	// MirrorSource returns the way to a mirror's source. It is nil without klamm.mirror.sources.dir.
	MirrorSource func(mirror string) (MirrorSource, error)

	// Simulation is zero on a machine.
	Simulation Simulation
}

// Simulation connects a broker to the simulated network and its checks. Any field may be zero.
type Simulation struct {
	// Serve receives the APIs when the broker is unfenced. No listener opens then.
	Serve func([]server.API)
	// Loaded is called when the logs are open, before the replicas have applied any metadata.
	Loaded func(Loaded)
	// Groups wraps the state machines of the group coordinator.
	Groups func(*group.Machine) coordinator.Machine
	// SweepInterval and ObjectBytes replace the hour between two sweeps of the bucket and the
	// 64 MiB of a backup's objects, which a run of seconds and kilobytes would never reach.
	SweepInterval time.Duration
	ObjectBytes   int64
	// ResumeBytes likewise replaces the growth that gives a log a resume point.
	ResumeBytes int64
	// SharedSyncLogs replaces the number of logs from which they share a sync of their volume.
	SharedSyncLogs int
}

// Loaded is what a broker has once its logs are open.
type Loaded struct {
	Store    *storage.Store
	Replicas *replica.Manager
	// Problems returns what the broker reports to klamm cluster health.
	Problems func() []problem.Problem
}

// OpenPlatform returns this machine. It makes no request, so a broker starts while its bucket is down.
func (n *Node) OpenPlatform() (p Platform, err error) {
	p = Platform{
		FS: vfs.OS(), BootID: vfs.BootID(), LockFileID: lockFileID, Now: time.Now,
		Peers: func(cfg client.Config) Connect { return n.Connector(n.Config.Listeners.InterBroker, cfg, nil) },
	}
	if dir := n.Config.Mirrors.SourcesDir; dir != "" {
		p.MirrorSource = (&mirrorSources{dir: dir, clientID: "klamm-mirror"}).open
	}
	if n.Config.Remote.Enabled {
		stores := backend.SettingsOf(n.Config)
		stores.Own.MaxConnections, stores.Source.MaxConnections = n.Budget.Remote.Connections, n.Budget.Remote.Connections
		p.Bucket, p.Source, err = stores.Open()
	}
	return p, err
}

func lockFileID(dir string) (id string, ok bool) {
	return system.FileID(filepath.Join(dir, sidefile.LockName))
}
