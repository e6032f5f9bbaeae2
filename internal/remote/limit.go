package remote

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/klamm/klamm/internal/base/resources"
)

// Points, manifests and indexes are read whole. Whoever can write to the bucket decides how large they
// are, so their limit follows the memory of the process, whether that is a node or a command.

// MaxMetadataBytes is the limit of a process with any amount of memory. It is fixed, because it applies to
// one object, and no intact object comes near it.
const MaxMetadataBytes = 1 << 30

// ErrTooLarge marks an object that exceeds MetadataLimit. Damage can cause that too.
var ErrTooLarge = errors.New("if it is intact, give the process more memory")

var (
	detectedLimit = sync.OnceValue(func() int64 { return min(resources.Detect().MemoryBytes/8, MaxMetadataBytes) })
	chosenLimit   atomic.Int64
)

// MetadataLimit returns the size up to which an object without batches is read, and the memory that it
// may take once it is decoded.
func MetadataLimit() int64 { return cmp.Or(chosenLimit.Load(), detectedLimit()) }

// SetMetadataLimit replaces the limit for the whole process. 0 restores it.
func SetMetadataLimit(bytes int64) { chosenLimit.Store(bytes) }

// CheckSize fails if a number of bytes exceeds MetadataLimit.
func CheckSize(size int64) error {
	if limit := MetadataLimit(); size > limit {
		return fmt.Errorf("it needs more than the %d bytes that this process allows; %w", limit, ErrTooLarge)
	}
	return nil
}

// CheckJSON fails if a text, or what it decodes to, exceeds MetadataLimit. Three bytes of JSON can
// become a struct of a hundred.
func CheckJSON(text []byte) error {
	const objectBytes, valueBytes = 112, 8
	decoded := objectBytes*bytes.Count(text, []byte("{")) + valueBytes*bytes.Count(text, []byte(","))
	return CheckSize(int64(max(len(text), decoded)))
}
