package inspect

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
)

// Snapshot is everything that a checkpoint holds.
type Snapshot struct {
	Image  *metadata.Image
	Quorum snapshot.Quorum
}

// ReadSnapshot is ReadImage that also returns the voters of a dynamic quorum.
func ReadSnapshot(src Source, at At) (*Snapshot, error) {
	l, err := again(func() (*loader, error) { return replayUpTo(src, at, nil) })
	if err != nil {
		return nil, err
	}
	if l.image.Offset() < 0 {
		return nil, fmt.Errorf("%s holds no metadata yet", src)
	}
	return &Snapshot{Image: l.image, Quorum: l.quorum}, nil
}

// Save writes the snapshot into a directory, as snapshot.Export does. The file has the name that a
// node would give it, from which all tools take its offset. Save refuses a node's metadata
// directory, because the node would load the file as its own.
func (s *Snapshot) Save(dir string) (path string, size int64, _ error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", 0, err
	}
	absolute, _ := filepath.Abs(dir) // without it, the segments still identify the directory
	if filepath.Base(absolute) == (protocol.TopicPartition{Topic: protocol.MetadataTopic}).String() ||
		slices.ContainsFunc(entries, func(e os.DirEntry) bool { return isSegment(e.Name()) }) {
		return "", 0, fmt.Errorf("%s is the directory of a log, where a node could load the snapshot as its own; choose another directory", dir)
	}
	id := snapshot.ID{Offset: s.Image.Offset() + 1, Epoch: s.Image.Epoch()}
	size, err = snapshot.Export(dir, id, snapshot.Header{LastTimestampMs: s.Image.TimestampMs(), KRaft: s.Quorum}, s.Image.Records())
	return filepath.Join(dir, id.FileName()), size, err
}
