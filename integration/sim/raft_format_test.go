package sim

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/config/properties"
	"github.com/klamm/klamm/controller/decide"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

const raftClusterID = "MkU3OEVBNTcwNTJENDM2Qk"

// formatKind stands for the flags of klamm storage format.
type formatKind string

const (
	// asFounder is the command with which the cluster was first formatted.
	asFounder formatKind = "as a founder"
	// toJoin is --no-initial-controllers.
	toJoin formatKind = "to join"
)

// install gives the node an empty, formatted disk, and starts it soon.
func (n *raftNode) install(kind formatKind) {
	n.kill()
	n.disks++
	n.fs, n.format, n.directory, n.isInService = vfs.NewMem(), kind, directoryID(n.id, n.disks), true
	if kind == asFounder && n.c.mix.kind == dynamicQuorum {
		n.directory = directoryID(n.id, 1) // --initial-controllers names it.
	}
	n.c.tracef("node %d is formatted %s, with directory %s", n.id, kind, n.directory)
	err := errors.Join(n.fs.Mkdir(root), n.fs.Mkdir(metadataDir), n.fs.SyncDir("/"))
	if err == nil && n != n.c.observer() {
		err = n.writeBootstrap()
	}
	if err == nil {
		meta := storage.MetaProperties{ClusterID: raftClusterID, NodeID: n.id, DirectoryID: n.directory}
		err = storage.Format(n.fs, root, meta, time.Now())
	}
	if err != nil {
		n.c.failf("format node %d: %v", n.id, err)
	}
	n.c.after(n.c.between(0, 2*time.Second), "", n.start)
}

// isImpostor reports whether a new disk has the directory ID, and so the server ID, of the voter that it has replaced.
func (n *raftNode) isImpostor() bool { return n.disks > 1 && n.directory == directoryID(n.id, 1) }

// disk identifies the node's present disk, also if that has the directory ID of an earlier disk.
func (n *raftNode) disk() protocol.UUID { return directoryID(n.id, n.disks) }

func directoryID(id protocol.NodeID, disk int) protocol.UUID {
	return protocol.UUID{0: 0xd1, 1: byte(id), 2: byte(disk), 15: 1}
}

func (n *raftNode) writeBootstrap() error {
	var formatted snapshot.Quorum
	switch {
	case n.format == toJoin:
		formatted.Version = 1
	case n.c.mix.kind == dynamicQuorum:
		formatted = snapshot.Quorum{Version: 1, Voters: &record.Voters{}}
		for _, founder := range n.c.founders() {
			host, port := address(founder.id, protocol.ControllerListener)
			formatted.Voters.Voters = append(formatted.Voters.Voters, record.Voter{
				ID:          founder.id,
				DirectoryID: directoryID(founder.id, 1),
				Endpoints:   []record.VoterEndpoint{{Name: listenerName(protocol.ControllerListener), Host: host, Port: port}},
				MaxKRaft:    1,
			})
		}
	case n.c.mix.kind == selfManagedQuorum:
		if err := sidefile.RaftFounding.Create(n.fs, metadataDir); err != nil {
			return err
		}
	}
	return snapshot.WriteBootstrap(n.fs, metadataDir, time.Now().UnixMilli(), formatted, decide.DefaultFeatures())
}

// config parses the node's server.properties.
func (n *raftNode) config() (*config.Config, error) {
	c := n.c
	lines := []string{
		fmt.Sprint("node.id=", n.id),
		"log.dirs=" + root,
		"controller.listener.names=CONTROLLER",
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
		fmt.Sprint("klamm.fast.failure.detection=", c.mix.detectsEarly),
		fmt.Sprint("metadata.log.max.record.bytes.between.snapshots=", c.mix.snapshotBytes),
	}
	lines = append(lines, n.quorumSettings()...)
	if n == c.observer() {
		lines = append(lines, "process.roles=broker", "listeners=PLAINTEXT://"+hostPort(n.id, protocol.BrokerListener))
	} else {
		lines = append(lines, "process.roles=controller", "listeners=CONTROLLER://"+n.address())
	}
	props, err := properties.Parse(strings.NewReader(strings.Join(lines, "\n")))
	if err != nil {
		return nil, err
	}
	cfg, err := config.Parse("server.properties", props)
	if err != nil {
		return nil, err
	}
	// No file may set segments this small. With them, an observer that was down must fetch a snapshot.
	cfg.Metadata.SegmentBytes, cfg.Metadata.RetentionBytes = 8<<10, 0
	return cfg, nil
}

func (n *raftNode) quorumSettings() (lines []string) {
	var founders, servers []string
	for _, founder := range n.c.founders() {
		founders = append(founders, fmt.Sprintf("%d@%s", founder.id, founder.address()))
	}
	for _, controller := range n.c.controllers() {
		servers = append(servers, controller.address())
	}
	if n.c.mix.kind == selfManagedQuorum {
		return []string{"klamm.quorum.controllers=" + strings.Join(founders, ",")}
	}
	if n.c.mix.kind == staticQuorum && n.format == asFounder {
		lines = append(lines, "controller.quorum.voters="+strings.Join(founders, ","))
	}
	if len(lines) == 0 || n.c.mix.hasBusyOperator {
		lines = append(lines, "controller.quorum.bootstrap.servers="+strings.Join(servers, ","))
	}
	return lines
}
