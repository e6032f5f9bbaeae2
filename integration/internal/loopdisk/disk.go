// Package loopdisk provides real file systems on loop devices, and cuts their power.
//
// A Disk is a sparse image with a file system. The image receives only what the kernel has written
// to the device, so a copy of it is what a machine would find after a power loss.
//
// The package needs Linux and root. It uses only loop devices that it has attached, and the kernel
// detaches each when its file system is unmounted. A program that may be killed should therefore run
// in a mount namespace of its own.
package loopdisk

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

// ErrUnavailable means that this machine or user cannot create or mount a file system.
var ErrUnavailable = errors.New("cannot mount a file system on a loop device")

// FileSystem is the kernel's name of a file system type.
type FileSystem string

// The supported file systems.
const (
	Ext4  FileSystem = "ext4"
	XFS   FileSystem = "xfs"
	Btrfs FileSystem = "btrfs"
	// ExFAT ignores case. It is mounted through FUSE, because few kernels include it.
	ExFAT FileSystem = "exfat"
)

var formats = map[FileSystem]struct {
	debianPackage string
	mkfsOptions   []string
	mountOptions  string
}{
	// By default, a small ext4 has small blocks, and the kernel initializes it in the background.
	Ext4: {"e2fsprogs", []string{"-q", "-b", "4096", "-E", "lazy_itable_init=0,lazy_journal_init=0"}, ""},
	// After a cut, another mount namespace may still hold the original, which has the same UUID.
	XFS:   {"xfsprogs", []string{"-q"}, "nouuid"},
	Btrfs: {"btrfs-progs", []string{"-q"}, ""},
	ExFAT: {"exfatprogs and exfat-fuse", nil, ""},
}

// Config describes a Disk.
type Config struct {
	FileSystem FileSystem
	// Image is the path of the image, which must not exist.
	Image string
	// Dir is the mount point. New creates it if it is missing.
	Dir string
	// SizeBytes is the capacity. XFS needs at least 300 MiB.
	SizeBytes int64
}

// Disk is a mounted file system. One goroutine at a time may call its methods.
type Disk struct {
	cfg         Config
	device      string // such as "loop3"; empty while the file system is not mounted
	isThrottled bool
}

// New creates, formats and mounts a disk. The error wraps ErrUnavailable if mkfs is missing, or if
// the kernel refuses the loop device or the mount.
func New(cfg Config) (*Disk, error) {
	format, ok := formats[cfg.FileSystem]
	if !ok {
		return nil, fmt.Errorf("unknown file system %q", cfg.FileSystem)
	}
	mkfs, err := exec.LookPath("mkfs." + string(cfg.FileSystem))
	if err != nil {
		return nil, fmt.Errorf("%w: %w: install %s", ErrUnavailable, err, format.debianPackage)
	}
	image, err := os.OpenFile(cfg.Image, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	d := &Disk{cfg: cfg}
	if err := errors.Join(image.Truncate(cfg.SizeBytes), image.Close(), os.MkdirAll(cfg.Dir, 0o755)); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	if err := run(mkfs, append(format.mkfsOptions, cfg.Image)...); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	if err := d.mount(); err != nil {
		return nil, errors.Join(fmt.Errorf("%w: %w", ErrUnavailable, err), d.Close())
	}
	return d, nil
}

// Dir returns the mount point.
func (d *Disk) Dir() string { return d.cfg.Dir }

// Rest makes all earlier writes durable, as if the machine had been idle for a long time.
func (d *Disk) Rest() error { return withFile(d.cfg.Dir, syncFileSystem) }

// WriteBack makes the contents of some files durable, as the kernel does when their dirty pages
// expire. The contents of other files stay in the page cache.
func (d *Disk) WriteBack(paths ...string) error {
	write := writePages
	if d.cfg.FileSystem == Btrfs { // There, the sync of one file commits nothing of the others.
		write = (*os.File).Sync
	}
	for _, path := range paths {
		if err := withFile(path, write); err != nil {
			return err
		}
	}
	// The files' new sizes are durable only after a commit of the journal, which this sync forces.
	f, err := os.CreateTemp(d.cfg.Dir, ".commit")
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close(), os.Remove(f.Name()))
}

// Cut discards everything that the kernel has not written to the device, and mounts the file system
// again, which replays its journal. The processes that use the disk must have been killed.
func (d *Disk) Cut() error {
	// An unmount writes the page cache back, so the image is copied first.
	survivor := d.cfg.Image + ".cut"
	defer os.Remove(survivor) // exists only after a failure
	if err := d.copyImage(survivor); err != nil {
		return err
	}
	if err := d.unmount(); err != nil {
		return err
	}
	if err := os.Rename(survivor, d.cfg.Image); err != nil {
		return err
	}
	return d.mount()
}

// Remount unmounts the file system, which empties its page cache, and mounts it again. No process may use it.
func (d *Disk) Remount() error {
	if err := d.unmount(); err != nil {
		return err
	}
	return d.mount()
}

// Thin makes the image what a thinly provisioned volume is: it has room for the file system's own blocks and for the
// present files, and needs new room for each further block.
func (d *Disk) Thin() error {
	return errors.Join(run("fallocate", "--length", fmt.Sprint(d.cfg.SizeBytes), d.cfg.Image), d.Rest(), run("fstrim", d.cfg.Dir))
}

// copyImage copies the image as of one moment. It starts again if the device was used meanwhile.
func (d *Disk) copyImage(target string) error {
	const attempts = 100
	// These counters include the time spent on requests, so they also change while one is in flight.
	counters := filepath.Join("/sys/block", d.device, "stat")
	for range attempts {
		before, err := os.ReadFile(counters)
		if err != nil {
			return err
		}
		if err := run("cp", "--sparse=always", d.cfg.Image, target); err != nil {
			return err
		}
		after, err := os.ReadFile(counters)
		if err != nil || string(before) == string(after) {
			return err
		}
		time.Sleep(10 * time.Millisecond)
	}
	return fmt.Errorf("%s was in use during each of %d copies: stop the processes that use it", d.cfg.Dir, attempts)
}

// Close unmounts the file system, which detaches its loop device, and removes the image.
func (d *Disk) Close() (err error) {
	if d.isThrottled { // The limits would apply to the next user of the device.
		err = d.Throttle(0, 0)
	}
	return errors.Join(err, d.unmount(), os.Remove(d.cfg.Image))
}

func withFile(path string, use func(*os.File) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := use(f); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

func run(program string, args ...string) error {
	cmd := exec.Command(program, args...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", cmd, err, out)
	}
	return nil
}
