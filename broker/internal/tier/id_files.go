package tier

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// readIDs reads a file with one ID per line, which may be missing.
func (s *Service) readIDs(name string) (ids []protocol.UUID, _ error) {
	data, err := vfs.ReadFile(s.cfg.FS, filepath.Join(s.cfg.Dir, name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for line := range strings.FieldsSeq(string(data)) {
		if id, err := protocol.ParseUUID(line); err == nil {
			ids = append(ids, id)
		}
	}
	return ids, nil
}

func (s *Service) saveIDs(name string, ids []protocol.UUID) error {
	var lines []byte
	for _, id := range ids {
		lines = append(append(lines, id.String()...), '\n')
	}
	if err := durable.WriteFile(s.cfg.FS, filepath.Join(s.cfg.Dir, name), lines); err != nil {
		return err
	}
	return s.cfg.FS.SyncDir(s.cfg.Dir)
}
