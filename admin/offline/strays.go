package offline

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/klamm/klamm/internal/node/kept"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// Stray is a log that a node has set aside, because it is no longer one of its replicas.
type Stray struct {
	Path      string    `json:"path"`
	Topic     string    `json:"topic"`
	Partition int32     `json:"partition"`
	TopicID   string    `json:"topicId"` // zero if the log has none
	Bytes     int64     `json:"bytes"`
	Written   time.Time `json:"lastWritten,omitzero"`
	Origin    string    `json:"origin"`
	Removed   bool      `json:"removed"`
	// Kept is set for what a node has given up in favour of another node's data: the records of
	// a partition's loss, or metadata. It may be the last copy. So may a whole stray log, while a loss
	// of its partition in the same log directory is unacknowledged, a .corrupt file, and the future replica
	// of a cancelled move, which a node does not restore even if it has lost the log.
	Kept bool `json:"kept,omitempty"`
}

// Remove deletes the log permanently.
func (s *Stray) Remove() error {
	remove := func(path string) error { return storage.RemoveStray(vfs.OS(), path) }
	if s.Kept && (s.Topic == protocol.MetadataTopic || isCorruptFile(s.Path)) {
		remove = os.RemoveAll
	}
	err := remove(s.Path)
	s.Removed = err == nil
	return err
}

// keptMetadata lists the copies of the metadata log in a log directory. If dir is itself such a
// copy, it returns only that.
func keptMetadata(dir string) (out []Stray, isCopy bool, _ error) {
	dir = filepath.Clean(dir)
	logDir := dir
	if isCopy = filepath.Base(filepath.Dir(dir)) == MetadataLogDir; isCopy {
		logDir = filepath.Dir(filepath.Dir(dir))
	}
	copies, err := kept.List(logDir)
	for _, c := range copies {
		if !isCopy || c.Path == dir {
			out = append(out, Stray{
				Path: c.Path, Topic: protocol.MetadataTopic, TopicID: protocol.MetadataTopicID.String(),
				Bytes: c.Bytes, Written: c.Time, Origin: c.Reason, Kept: true,
			})
		}
	}
	return out, isCopy && len(out) > 0, err
}

// FindStrays lists stray logs, kept copies and .corrupt files. Each of dirs is a log directory or one of those.
func FindStrays(dirs []string) ([]Stray, error) {
	var found []storage.Stray
	own := origin{node: protocol.NoNode}
	hasLoss := make(map[replicaDir]bool)
	out := []Stray{}
	for _, dir := range dirs {
		if isCorruptFile(dir) {
			file, err := namedCorruptFile(dir)
			if err != nil {
				return nil, err
			}
			out = append(out, file)
			continue
		}
		copies, isCopy, err := keptMetadata(dir)
		if err != nil {
			return nil, err
		}
		out = append(out, copies...)
		if isCopy {
			continue
		}
		parent, name := filepath.Split(filepath.Clean(dir))
		parent = filepath.Clean(parent)
		if !strings.HasSuffix(name, "-stray") {
			files, err := corruptFiles(dir)
			if err != nil {
				return nil, err
			}
			out = append(out, files...)
			parent, name = dir, ""
		}
		strays, err := storage.Strays(vfs.OS(), parent)
		if err != nil {
			return nil, err
		}
		before := len(found)
		for _, s := range strays {
			if s.Loss != nil {
				hasLoss[replicaDirOf(s)] = true
			}
			if name == "" || filepath.Base(s.Path) == name {
				found = append(found, s)
			}
		}
		switch {
		case len(found) > before:
		case name != "":
			return nil, fmt.Errorf("%s is not a stray log", dir)
		default:
			if _, err := storage.ReadMetaProperties(vfs.OS(), dir); errors.Is(err, storage.ErrNotFormatted) {
				return nil, fmt.Errorf("%s is not a log directory: it has no meta.properties", dir)
			}
		}
		if err := own.read(parent); err != nil {
			return nil, err
		}
	}
	for _, s := range found {
		why, isKept := own.of(s), hasLoss[replicaDirOf(s)]
		if isKept && s.Loss == nil {
			why += "; it may have records of a loss that is not acknowledged"
		}
		out = append(out, Stray{
			Path: s.Path, Topic: s.Topic, Partition: s.Partition, TopicID: s.TopicID.String(),
			Bytes: s.Bytes, Written: s.Written.UTC(), Origin: why, Kept: isKept || s.MayLackTombstones,
		})
	}
	return out, nil
}

// replicaDir is a partition in one log directory.
type replicaDir struct {
	logDir    string
	topicID   protocol.UUID
	partition int32
}

func replicaDirOf(s storage.Stray) replicaDir {
	return replicaDir{filepath.Dir(s.Path), s.TopicID, s.Partition}
}

// origin explains from the node's metadata why a log was set aside.
type origin struct {
	node  protocol.NodeID
	image *metadata.Image // nil where there is no metadata log
}

// read loads the metadata log of a log directory, if it has one.
func (o *origin) read(dir string) error {
	path := filepath.Join(dir, MetadataLogDir)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	img, err := inspect.Load(path, inspect.At{})
	if err != nil {
		return err
	}
	o.image = img
	if state, err := InspectDir(dir); err == nil && state.Kind == DirFormatted {
		o.node = state.Meta.NodeID
	}
	return nil
}

func (o *origin) of(s storage.Stray) string {
	switch {
	case s.Loss != nil && s.Loss.To > s.Loss.From:
		return fmt.Sprintf("lost offsets %d to %d: %s", s.Loss.From, s.Loss.To-1, s.Loss.Reason)
	case s.Loss != nil:
		return fmt.Sprintf("records from offset %d on may be lost: %s", s.Loss.From, s.Loss.Reason)
	case s.MayLackTombstones:
		return "future replica of a cancelled move; it may have keys that were deleted since"
	case o.image == nil:
		return "unknown: no metadata log here"
	case s.TopicID == protocol.ZeroUUID:
		return "incomplete: it has no topic ID"
	}
	topic, ok := o.image.TopicByID(s.TopicID)
	if !ok {
		if _, ok := o.image.Topic(s.Topic); ok {
			return "topic deleted; another one has its name"
		}
		return "topic deleted"
	}
	p, ok := topic.Partition(s.Partition)
	if !ok {
		return "no such partition"
	}
	for _, id := range p.Replicas {
		if id == o.node {
			return "duplicate of a replica on this node"
		}
	}
	return "replica moved to brokers " + JoinIDs(p.Replicas, ",")
}
