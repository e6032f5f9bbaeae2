// Package scratchtest turns off the real syncs in the temporary directories of a package's tests. A test file imports
// it for that effect. Such tests cannot observe a sync: those of durability use vfs.Mem, or are in integration.
package scratchtest

import (
	"cmp"
	"os"

	"github.com/klamm/klamm/internal/base/scratch"
)

// This is the parent of the directories of testing.T.TempDir.
func init() { scratch.Add(cmp.Or(os.Getenv("GOTMPDIR"), os.TempDir())) }
