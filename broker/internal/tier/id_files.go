package tier

import (
	"errors"
	"io/fs"
	"strings"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
)

// readIDs reads a file with one ID per line, which may be missing.
func (s *Service) readIDs(file sidefile.File) (ids []protocol.UUID, _ error) {
	data, err := file.Read(s.cfg.FS, s.cfg.Dir)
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

func (s *Service) saveIDs(file sidefile.File, ids []protocol.UUID) error {
	var lines []byte
	for _, id := range ids {
		lines = append(append(lines, id.String()...), '\n')
	}
	return file.Replace(s.cfg.FS, s.cfg.Dir, lines)
}
