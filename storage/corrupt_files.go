package storage

import (
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/vfs"
)

// CorruptFile is a .corrupt file: bytes that a recovery, a truncation or a repair has removed from a log.
// Its offsets are unknown and it may be their last copy, so retention leaves it alone.
type CorruptFile struct {
	protocol.TopicPartition
	Path    string
	TopicID protocol.UUID // zero if it cannot be read
	Bytes   int64
	Written time.Time
}

// CorruptFiles lists the .corrupt files of the replicas and the metadata log in a log directory. A
// node may be running there. It skips a replica that cannot be read, so that this does not hide the others.
func CorruptFiles(fsys vfs.FS, dir string) ([]CorruptFile, error) {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", dir, err)
	}
	metadataLog := protocol.TopicPartition{Topic: protocol.MetadataTopic}
	var all []CorruptFile
	for _, e := range entries {
		tp, kind := parseDirName(e.Name)
		if e.Name == metadataLog.String() {
			tp, kind = metadataLog, dirLog
		}
		if e.IsDir && kind == dirLog {
			all = append(all, corruptFilesOf(fsys, filepath.Join(dir, e.Name), tp)...)
		}
	}
	return all, nil
}

func corruptFilesOf(fsys vfs.FS, dir string, tp protocol.TopicPartition) (files []CorruptFile) {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return nil
	}
	topicID := sync.OnceValue(func() (id protocol.UUID) {
		if data, err := vfs.ReadFile(fsys, filepath.Join(dir, checkpoint.PartitionMetadataFile)); err == nil {
			id, _ = checkpoint.ParsePartitionMetadata(data)
		}
		return id
	})
	for _, e := range entries {
		if e.IsDir || filepath.Ext(e.Name) != segment.CorruptSuffix {
			continue
		}
		path := filepath.Join(dir, e.Name)
		info, err := fsys.Stat(path)
		if err != nil {
			continue
		}
		files = append(files, CorruptFile{TopicPartition: tp, Path: path, TopicID: topicID(), Bytes: info.Size, Written: info.Modified})
	}
	return files
}
