//go:build !linux

package storage

import (
	"errors"
	"os"
)

// allocate makes the caller write the bytes, because only Linux has fallocate.
func allocate(*os.File, int64) error { return errors.ErrUnsupported }
