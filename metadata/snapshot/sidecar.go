package snapshot

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"strings"

	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage/vfs"
)

const (
	sidecarSuffix  = ".raft-snapshot"
	sidecarVersion = 1
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// sidecar is Raft's metadata for a snapshot. On disk it is a line of JSON, followed by a line with
// its CRC-32C in hexadecimal.
type sidecar struct {
	Version            int    `json:"version"`
	Index              uint64 `json:"index"`
	Term               uint64 `json:"term"`
	Configuration      []byte `json:"configuration"`
	ConfigurationIndex uint64 `json:"configurationIndex"`
	Checkpoint         string `json:"checkpoint"` // file name
	Size               int64  `json:"size"`       // of the checkpoint
}

// IsSidecar reports whether a file is a sidecar, which makes a checkpoint a Raft snapshot.
func IsSidecar(name string) bool { return strings.HasSuffix(name, sidecarSuffix) }

// snapshotID returns Raft's name for a snapshot, which is the sidecar's file name without the
// suffix.
func snapshotID(index, term uint64) string { return fmt.Sprintf("%020d-%010d", index, term) }

func (s *sidecar) meta() raftlog.SnapshotMeta {
	return raftlog.SnapshotMeta{
		ID:                 snapshotID(s.Index, s.Term),
		Index:              s.Index,
		Term:               s.Term,
		Configuration:      s.Configuration,
		ConfigurationIndex: s.ConfigurationIndex,
		Size:               s.Size + preambleSize,
	}
}

func (s *sidecar) encode() ([]byte, error) {
	line, err := json.Marshal(s)
	if err != nil {
		return nil, err
	}
	return fmt.Appendf(line, "\n%08x\n", crc32.Checksum(line, castagnoli)), nil
}

func decodeSidecar(data []byte) (*sidecar, error) {
	line, sum, ok := bytes.Cut(data, []byte("\n"))
	if !ok {
		return nil, errors.New("it ends early")
	}
	if want := fmt.Sprintf("%08x\n", crc32.Checksum(line, castagnoli)); string(sum) != want {
		return nil, fmt.Errorf("the checksum is %q, want %q", sum, want)
	}
	s := &sidecar{}
	if err := json.Unmarshal(line, s); err != nil {
		return nil, err
	}
	if s.Version != sidecarVersion {
		return nil, fmt.Errorf("version %d is unknown, %d is known", s.Version, sidecarVersion)
	}
	if _, ok := ParseFileName(s.Checkpoint); !ok {
		return nil, fmt.Errorf("%q is not a valid checkpoint name", s.Checkpoint)
	}
	return s, nil
}

func readSidecar(fsys vfs.FS, path string) (*sidecar, error) {
	data, err := vfs.ReadFile(fsys, path)
	if err != nil {
		return nil, fmt.Errorf("read snapshot %s: %w", path, err)
	}
	s, err := decodeSidecar(data)
	if err != nil {
		return nil, fmt.Errorf("snapshot %s: %w", path, err)
	}
	if want := snapshotID(s.Index, s.Term) + sidecarSuffix; filepath.Base(path) != want {
		return nil, fmt.Errorf("snapshot %s: the sidecar belongs to %s", path, strings.TrimSuffix(want, sidecarSuffix))
	}
	return s, nil
}
