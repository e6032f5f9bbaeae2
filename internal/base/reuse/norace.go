//go:build !race

package reuse

import "sync"

// Overwrite does nothing in this build.
func Overwrite([]byte) {}

// Pool holds pointers to byte slices or to byte arrays.
type Pool = sync.Pool
