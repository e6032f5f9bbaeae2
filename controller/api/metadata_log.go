package api

import (
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// MetadataLog is the log that observers fetch. It holds only committed records, so its end is the
// high watermark.
type MetadataLog struct {
	ClusterID string
	Log       *storage.Log
	// FS and Dir locate its checkpoints.
	FS  vfs.FS
	Dir string
	// Leadership returns the leader, and a channel that is closed at the next change.
	Leadership func() (raftlog.Leadership, <-chan struct{})
	// Grown returns a channel that is closed when the log has grown since the call.
	Grown func() <-chan struct{}
	// Endpoint returns a controller's address.
	Endpoint func(protocol.NodeID) (host string, port uint16, ok bool)
}
