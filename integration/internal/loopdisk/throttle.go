package loopdisk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// writeLimits belongs to the root cgroup, because the kernel's threads write the pages back.
const writeLimits = "/sys/fs/cgroup/blkio/blkio.throttle.write_bps_device"

// Throttle limits the rate at which the device takes writes, and its dirty pages. Zeros remove the limits, as Close
// does. The error wraps ErrUnavailable without version 1 of cgroups.
func (d *Disk) Throttle(bytesPerSecond, dirtyBytes int64) error {
	block := filepath.Join("/sys/block", d.device)
	number, err := os.ReadFile(filepath.Join(block, "dev"))
	if err != nil {
		return err
	}
	if err := os.WriteFile(writeLimits, fmt.Append(nil, strings.TrimSpace(string(number)), " ", bytesPerSecond), 0); err != nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	d.isThrottled = bytesPerSecond > 0
	set := func(name string, value int64) error {
		return os.WriteFile(filepath.Join(block, "bdi", name), fmt.Append(nil, value), 0)
	}
	if dirtyBytes == 0 {
		return errors.Join(set("strict_limit", 0), set("max_ratio", 100))
	}
	return errors.Join(set("strict_limit", 1), set("max_bytes", dirtyBytes))
}
