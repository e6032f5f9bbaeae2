package vfs

import "golang.org/x/sys/unix"

func kernelBootID() string {
	id, _ := unix.Sysctl("kern.bootsessionuuid") // empty after an error
	return id
}
