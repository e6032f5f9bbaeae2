// Package cleanmark defines the file with which a broker marks a log directory as shut down
// cleanly. It names the broker epoch, which the next registration must present (KIP-966).
package cleanmark

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// File is the mark's name in a log directory.
const File = ".kafka_cleanshutdown"

type content struct {
	Version     int                   `json:"version"`
	BrokerEpoch *protocol.BrokerEpoch `json:"brokerEpoch"`
}

// Read reports whether a log directory has the mark, and returns its broker epoch or −1.
// Kafka before 3.7 wrote an empty file.
func Read(fsys vfs.FS, dir string) (epoch protocol.BrokerEpoch, clean bool, err error) {
	data, err := vfs.ReadFile(fsys, filepath.Join(dir, File))
	if errors.Is(err, fs.ErrNotExist) {
		return -1, false, nil
	}
	if err != nil {
		return -1, false, err
	}
	var c content
	if json.Unmarshal(data, &c) != nil || c.BrokerEpoch == nil {
		return -1, true, nil
	}
	return *c.BrokerEpoch, true, nil
}

// Write durably marks a log directory, all of whose logs must be closed and synced.
func Write(fsys vfs.FS, dir string, epoch protocol.BrokerEpoch) error {
	data, err := json.Marshal(content{BrokerEpoch: &epoch})
	if err != nil {
		return err
	}
	file := filepath.Join(dir, File)
	if err := durable.WriteFile(fsys, file, data); err != nil {
		return fmt.Errorf("write %s: %w", file, err)
	}
	if err := fsys.SyncDir(dir); err != nil {
		return fmt.Errorf("sync directory %s: %w", dir, err)
	}
	return nil
}

// Renew gives the mark a new broker epoch if it still has the previous one. A broker removes the
// mark before it opens a log, so the logs are then as the previous process has left them.
func Renew(fsys vfs.FS, dir string, previous, epoch protocol.BrokerEpoch) error {
	found, _, err := Read(fsys, dir)
	if err != nil || found < 0 || found != previous {
		return err
	}
	return Write(fsys, dir, epoch)
}
