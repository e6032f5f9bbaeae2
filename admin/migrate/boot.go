package migrate

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/logfile/bootfile"
	"github.com/klamm/klamm/internal/logfile/cleanmark"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/storage/vfs"
)

// The last Kafka nodes of a quorum cannot shut down cleanly. Without evidence that the page cache still has their
// writes, klamm would list each of their partitions as a loss. Kafka creates its lock file at a start, and removes it
// only at a clean shutdown. So a lock file from this boot shows that no crash of the machine came in between.

// lockedInThisBoot returns the log directories that have such a file. Taking the locks changes the files.
func lockedInThisBoot(cfg *config.Config) map[string]bool {
	dirs := map[string]bool{}
	booted, isKnown := bootTime()
	for _, dir := range cfg.Dirs.Log {
		info, err := os.Stat(filepath.Join(dir, sidefile.LockName))
		dirs[dir] = isKnown && err == nil && info.ModTime().After(booted)
	}
	return dirs
}

func bootTime() (_ time.Time, isKnown bool) {
	text, err := os.ReadFile("/proc/uptime")
	seconds, _, _ := strings.Cut(string(text), " ")
	uptime, parseErr := time.ParseDuration(seconds + "s")
	return time.Now().Add(-uptime), err == nil && parseErr == nil
}

// recordBoots leaves the evidence that Kafka's last process would have left, had it been klamm. It also records a lack of
// evidence, because a repeated command could take its own lock file for Kafka's.
func (w *workspace) recordBoots(isLockedInThisBoot map[string]bool) error {
	if !w.cfg.Node.IsBroker || w.state != nil {
		return nil
	}
	img, err := inspect.Load(w.dir, inspect.At{})
	if err != nil {
		return nil // The broker's epoch is unknown, so its logs count as after a power loss.
	}
	last, isRegistered := img.Broker(w.meta.NodeID)
	if !isRegistered || slices.ContainsFunc(last.Features, func(f record.FeatureRange) bool { return strings.HasPrefix(f.Name, "klamm.") }) {
		return nil
	}
	fsys := vfs.OS()
	for _, dir := range w.cfg.Dirs.Log {
		cleanEpoch, isClean, err := cleanmark.Read(fsys, dir)
		recorded, isRecorded := bootfile.Read(fsys, dir)
		if err != nil || (isClean && cleanEpoch != last.Epoch) || (isRecorded && recorded.BrokerEpoch >= last.Epoch) {
			continue
		}
		// After a return from Kafka, this replaces the record of an earlier klamm process, which would outrank the clean mark.
		boot := bootfile.Record{BrokerEpoch: last.Epoch, IsKafka: true, IsSynced: isClean}
		if isLockedInThisBoot[dir] && !isClean {
			boot.BootID, boot.Mount = vfs.BootID(), bootfile.MountOf(dir, vfs.Device(fsys, dir))
		}
		if err := boot.Write(fsys, dir); err != nil {
			return err
		}
	}
	return nil
}
