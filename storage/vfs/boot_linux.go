package vfs

import (
	"os"
	"strings"
)

func kernelBootID() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // empty after an error
	return strings.TrimSpace(string(id))
}
