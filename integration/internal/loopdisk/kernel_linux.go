package loopdisk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

func (d *Disk) mount() error {
	device, err := attach(d.cfg.Image)
	if err != nil {
		return err
	}
	defer device.Close()
	fs := d.cfg.FileSystem
	if fs == ExFAT {
		err = run("mount.exfat-fuse", device.Name(), d.cfg.Dir)
	} else {
		err = unix.Mount(device.Name(), d.cfg.Dir, string(fs), 0, formats[fs].mountOptions)
	}
	if err != nil {
		return fmt.Errorf("mount %s as %s on %s: %w", device.Name(), fs, d.cfg.Dir, err)
	}
	d.device = filepath.Base(device.Name())
	return nil
}

// attach attaches an image to a free loop device. The kernel detaches the image when the device is
// neither open nor mounted.
func attach(path string) (*os.File, error) {
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer control.Close()
	image, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer image.Close()
	config := unix.LoopConfig{Fd: uint32(image.Fd()), Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR}}
	const attempts = 100
	for attempt := 1; ; attempt++ {
		number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, fmt.Errorf("find a free loop device: %w", err)
		}
		device, err := os.OpenFile(fmt.Sprint("/dev/loop", number), os.O_RDWR, 0)
		if err != nil {
			return nil, err
		}
		err = unix.IoctlLoopConfigure(int(device.Fd()), &config)
		if err == nil {
			return device, nil
		}
		device.Close()
		// EBUSY means that another caller has taken the device first.
		if !errors.Is(err, unix.EBUSY) || attempt == attempts {
			return nil, fmt.Errorf("attach %s to %s: %w", path, device.Name(), err)
		}
	}
}

func (d *Disk) unmount() error {
	if d.device == "" {
		return nil
	}
	// The unmount is lazy, because a child that is being started holds our open files until its exec.
	if err := unix.Unmount(d.cfg.Dir, unix.MNT_DETACH); err != nil {
		return fmt.Errorf("unmount %s: %w", d.cfg.Dir, err)
	}
	d.device = ""
	return nil
}

func syncFileSystem(f *os.File) error {
	return os.NewSyscallError("syncfs", unix.Syncfs(int(f.Fd())))
}

func writePages(f *os.File) error {
	return os.NewSyscallError("sync_file_range", unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT))
}
