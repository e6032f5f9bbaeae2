package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/internal/logfile/bootfile"
	"github.com/klamm/klamm/internal/logfile/cleanmark"
	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/vfs"
)

const (
	lockFile          = sidefile.LockName
	cleanShutdownFile = cleanmark.File
)

// Dir is one log directory (log.dirs), locked by this process. If a write or sync fails anywhere in
// it, the whole directory goes offline until the process restarts. A write that is refused for lack
// of space is an exception (space.go).
type Dir struct {
	fs   vfs.FS
	path string
	meta MetaProperties
	lock io.Closer
	// volume is opened before any log is written, so that its sync reports every failed write.
	// If it is nil, files are synced one by one.
	volume    vfs.Volume
	volumeErr atomic.Pointer[error] // see syncVolume
	device    uint64
	// scans has a token for each large segment that is being recovered. Beyond
	// StoreConfig.RecoveryThreads, recovery waits. It is nil without a Store.
	scans chan struct{}
	// resumes is nil without a Store.
	resumes *resumeQueue

	// clean is set if the previous process shut the directory down cleanly. cleanEpoch is the
	// broker epoch of that process.
	clean      bool
	cleanEpoch protocol.BrokerEpoch

	failure  atomic.Pointer[error]
	failed   chan struct{} // closed with the first failure
	failing  sync.Once
	space    space
	scrub    scrubStats
	progress openProgress
	cordoned atomic.Bool

	// checkpoint guards the checkpoint files and the following maps, which mirror the files'
	// content.
	checkpoint        sync.Mutex
	recoveryPoints    map[protocol.TopicPartition]int64
	logStarts         map[protocol.TopicPartition]int64
	highWatermarks    map[protocol.TopicPartition]int64
	firstDirtyOffsets map[protocol.TopicPartition]int64
	// These maps come from klamm's own copies of the log start offset and cleaner checkpoints,
	// which have a checksum. Each map is nil if its file is missing or unusable.
	decidedStarts, checkedFirstDirty map[protocol.TopicPartition]int64
	// horizons is nil until horizonsLocked has read the file.
	horizons savedHorizons
	// found describes the directory before this process wrote to it. Its firstDirty is unused.
	found history
}

// ErrNotFormatted is the error for a log directory without meta.properties.
var ErrNotFormatted = errors.New("not formatted")

// Format writes meta.properties into a log directory, and creates the directory if it is missing.
// It refuses a directory that already has meta.properties.
func Format(fsys vfs.FS, path string, meta MetaProperties, now time.Time) error {
	file := filepath.Join(path, metaPropertiesFile)
	if _, err := fsys.Stat(file); err == nil {
		return fmt.Errorf("%s already exists: %w", file, fs.ErrExist)
	}
	if err := durable.MkdirAll(fsys, path); err != nil {
		return fmt.Errorf("make log directory: %w", err)
	}
	return writeMeta(fsys, path, meta, MetaPlain, now)
}

func writeMeta(fsys vfs.FS, path string, meta MetaProperties, version MetaVersion, now time.Time) error {
	file := filepath.Join(path, metaPropertiesFile)
	if err := durable.WriteFile(fsys, file, meta.format(version, now)); err != nil {
		return fmt.Errorf("write %s: %w", file, err)
	}
	if err := fsys.SyncDir(path); err != nil {
		return fmt.Errorf("sync directory %s: %w", path, err)
	}
	return nil
}

// ReadMetaProperties reads the meta.properties of a log directory. It returns ErrNotFormatted if
// the file is missing.
func ReadMetaProperties(fsys vfs.FS, path string) (MetaProperties, error) {
	file := filepath.Join(path, metaPropertiesFile)
	data, err := vfs.ReadFile(fsys, file)
	if errors.Is(err, fs.ErrNotExist) {
		return MetaProperties{}, fmt.Errorf("%s: %w: %s is missing", path, ErrNotFormatted, metaPropertiesFile)
	}
	if err != nil {
		return MetaProperties{}, err
	}
	meta, err := parseMetaProperties(data)
	if err != nil {
		return MetaProperties{}, &FormatError{file, err}
	}
	return meta, nil
}

// OpenDir locks a formatted log directory for this process and reads its meta.properties. If the
// directory has no directory ID, OpenDir assigns one.
func OpenDir(fsys vfs.FS, path string, now time.Time) (*Dir, error) {
	lock, err := fsys.Lock(filepath.Join(path, lockFile))
	if errors.Is(err, vfs.ErrLocked) {
		return nil, fmt.Errorf("log directory %s is %w: another broker or tool uses it", path, err)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w: there is no such directory", path, ErrNotFormatted)
	}
	if err != nil {
		return nil, fmt.Errorf("lock log directory %s: %w", path, err)
	}
	d := &Dir{fs: fsys, path: path, lock: lock, failed: make(chan struct{}), cleanEpoch: -1}
	if err := d.read(now); err != nil {
		_ = lock.Close()
		return nil, err
	}
	if volume, err := vfs.OpenVolume(fsys, path); err == nil {
		d.volume = volume
	}
	d.device = vfs.Device(fsys, path)
	return d, nil
}

// Device returns the number of the device that the directory is on, or 0 if it is unknown. It does no I/O.
func (d *Dir) Device() uint64 { return d.device }

// Held reports whether a process has locked the log directory at a path in the operating system's
// file system.
func Held(path string) (bool, error) { return vfs.Locked(filepath.Join(path, lockFile)) }

func (d *Dir) read(now time.Time) (err error) {
	if d.meta, err = ReadMetaProperties(d.fs, d.path); err != nil {
		return err
	}
	if d.meta.DirectoryID == protocol.ZeroUUID {
		d.meta.DirectoryID = protocol.NewUUID()
		if err := writeMeta(d.fs, d.path, d.meta, MetaPlain, now); err != nil {
			return err
		}
	}
	d.cleanEpoch, d.clean, err = cleanmark.Read(d.fs, d.path)
	return err
}

// Path returns where the directory is.
func (d *Dir) Path() string { return d.path }

// ID returns the directory's id.
func (d *Dir) ID() protocol.UUID { return d.meta.DirectoryID }

// MetaProperties returns what meta.properties says.
func (d *Dir) MetaProperties() MetaProperties { return d.meta }

// CleanShutdown reports whether the last process that used the directory shut down cleanly. It also
// returns that process's broker epoch, or −1 if the epoch is unknown.
func (d *Dir) CleanShutdown() (protocol.BrokerEpoch, bool) { return d.cleanEpoch, d.clean }

// SetCordoned sets whether the directory is closed to new replicas (KIP-1066).
func (d *Dir) SetCordoned(cordoned bool) { d.cordoned.Store(cordoned) }

// Cordoned reports whether the directory is closed to new replicas.
func (d *Dir) Cordoned() bool { return d.cordoned.Load() }

// Fail takes the directory offline. Only the first call has an effect.
func (d *Dir) Fail(err error) {
	d.failing.Do(func() {
		err = fmt.Errorf("%w: log directory %s is offline: %w", protocol.ErrKafkaStorageError, d.path, err)
		d.failure.Store(&err)
		close(d.failed)
	})
}

// Err returns the error that has taken the directory offline, or nil.
func (d *Dir) Err() error {
	if err := d.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// Failed returns a channel that is closed when the directory goes offline.
func (d *Dir) Failed() <-chan struct{} { return d.failed }

// Close releases the directory's lock.
func (d *Dir) Close() error {
	var err error
	if !d.Full() { // on a full volume, the next start might be unable to create the lock file
		err = d.fs.Remove(filepath.Join(d.path, lockFile))
	}
	if d.Err() != nil {
		err = nil // the removal is expected to fail in an offline directory
	}
	if d.volume != nil {
		_ = d.volume.Close() // nothing is written through it
	}
	closeErr := d.lock.Close()
	if err == nil {
		err = closeErr
	}
	return err
}

// beginUse durably removes the clean shutdown file, and reads the checkpoints. It must run before
// any log is modified. An unreadable checkpoint makes the start slower but loses no records,
// because recovery then checks everything.
func (d *Dir) beginUse(bootID string, warn func(err error)) error {
	if err := d.dropStaleCopies(); err != nil {
		return err
	}
	if d.clean {
		// Without this evidence, a crash during the start is at worst listed as a possible loss.
		_ = bootfile.MarkSynced(d.fs, d.path, d.cleanEpoch)
		if err := d.fs.Remove(filepath.Join(d.path, cleanShutdownFile)); err != nil {
			return err
		}
		if err := d.fs.SyncDir(d.path); err != nil {
			return err
		}
	}
	d.checkpoint.Lock()
	defer d.checkpoint.Unlock()
	for name, offsets := range d.checkpointsLocked() {
		read, err := readOffsetCheckpoint(d.fs, filepath.Join(d.path, name))
		var bad *FormatError
		if errors.As(err, &bad) {
			warn(err)
			read, err = nil, d.fs.Remove(bad.Path) // Kafka would fail on it
		}
		if err != nil {
			return err
		}
		*offsets = read
	}
	boot, booted := d.BootRecord()
	// Kafka creates all checkpoint files when it starts. klamm creates the recovery point
	// checkpoint before it writes sidefile.Boot. So each of these files shows that the recovery
	// point checkpoint has existed.
	hadRecoveryPoints := booted || !d.lacks(checkpoint.HighWatermarkFile) || !d.lacks(checkpoint.LogStartOffsetFile)
	d.found = history{
		recoveryPointsLost: hadRecoveryPoints && d.lacks(checkpoint.RecoveryPointFile),
		foreign:            !booted || boot.IsKafka,
		keptPageCache:      boot.SharesPageCache(bootID, bootfile.MountOf(d.path, d.device)),
	}
	return nil
}

func (d *Dir) lacks(name string) bool {
	_, err := d.fs.Stat(filepath.Join(d.path, name))
	return errors.Is(err, fs.ErrNotExist)
}

// historyOf returns what the directory's files said about a log when this process started.
func (d *Dir) historyOf(tp protocol.TopicPartition) history {
	d.checkpoint.Lock()
	defer d.checkpoint.Unlock()
	h := d.found
	h.firstDirty = d.firstDirtyOffsets[tp]
	return h
}

// syncNames syncs the directory, which makes the creations and renames of its logs durable.
func (d *Dir) syncNames() error {
	if err := d.fs.SyncDir(d.path); err != nil {
		err = fmt.Errorf("sync directory %s: %w", d.path, err)
		d.Fail(err)
		return fmt.Errorf("%w: %w", protocol.ErrKafkaStorageError, err)
	}
	return nil
}

// markClean writes the clean shutdown file. All logs must be closed and synced.
func (d *Dir) markClean(epoch protocol.BrokerEpoch) error {
	if err := sidefile.Closed.CreateUnsynced(d.fs, d.path); err != nil {
		return err
	}
	return cleanmark.Write(d.fs, d.path, epoch)
}

// CheckDirs returns an error unless the log directories have the same cluster ID, the same node ID,
// and distinct directory IDs.
func CheckDirs(dirs []*Dir) error {
	for i, d := range dirs {
		file := filepath.Join(d.path, metaPropertiesFile)
		for _, other := range dirs[:i] {
			otherFile := filepath.Join(other.path, metaPropertiesFile)
			switch {
			case d.meta.ClusterID != other.meta.ClusterID:
				return fmt.Errorf("%s has cluster.id %q, but %s has %q", file, d.meta.ClusterID, otherFile, other.meta.ClusterID)
			case d.meta.NodeID != other.meta.NodeID:
				return fmt.Errorf("%s has node.id %d, but %s has %d", file, d.meta.NodeID, otherFile, other.meta.NodeID)
			case d.meta.DirectoryID == other.meta.DirectoryID:
				return fmt.Errorf("%s and %s have the same directory.id %s", file, otherFile, d.meta.DirectoryID)
			}
		}
	}
	return nil
}

// CheckNode returns an error unless the directory belongs to the given node.
func (d *Dir) CheckNode(node protocol.NodeID) error {
	if d.meta.NodeID != node {
		return fmt.Errorf("%s has node.id %d, but this node is %d",
			filepath.Join(d.path, metaPropertiesFile), d.meta.NodeID, node)
	}
	return nil
}

// Space returns the total and the usable bytes of the directory's volume. Both are −1 if they are
// unknown.
func (d *Dir) Space() (total, usable int64, err error) {
	total, usable, err = vfs.Space(d.fs, d.path)
	if err != nil {
		return total, usable, fmt.Errorf("get free space of %s: %w", d.path, err)
	}
	return total, usable, nil
}
