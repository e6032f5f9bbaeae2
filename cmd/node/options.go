package node

import (
	"net"
	"sync"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/api"
	"github.com/klamm/klamm/internal/base/resources"
	"github.com/klamm/klamm/internal/base/tlsconn"
	"github.com/klamm/klamm/protocol/batch"
)

// Options adapt a node to the process in which it runs.
type Options struct {
	// Version identifies the build.
	Version string
	Log     zerolog.Logger
	// Bound are listeners that the caller has bound, by their HOST:PORT in the configuration.
	// The node closes them.
	Bound map[string]net.Listener
	// Ready, if set, is called once the node serves. It must not block.
	Ready func()
	// SkipIdleWrites is storage.StoreConfig.SkipIdleWrites, for a node on a laptop.
	SkipIdleWrites bool
	// Guest is set for a node that shares its process with other code.
	Guest *Guest
}

// Guest is the part of a process that a node may use. Such a node leaves the Go runtime's
// memory limit and zerolog's global level alone.
type Guest struct {
	MemoryBytes int64
	OpenFiles   int
	// LogLevel is what the BROKER_LOGGER config reads and sets.
	LogLevel api.LogLevel
}

// limitGuestBuffers sizes the buffers that all guests of a process share.
var limitGuestBuffers = sync.OnceFunc(func() { limitBuffers(resources.Detect().Budget()) })

// limitBuffers sizes the decoders and the TLS buffers of the process.
func limitBuffers(b resources.Budget) {
	batch.SetMemoryLimit(b.CodecBytes)
	tlsconn.SetMemoryLimit(b.TLSBufferBytes)
}

// claimBudget returns the node's budget, and applies the limits that concern the whole process.
func (o Options) claimBudget() resources.Budget {
	limits := resources.Detect()
	if g := o.Guest; g != nil {
		limitGuestBuffers()
		limits.Descriptors, limits.MemoryBytes, limits.MemorySource = g.OpenFiles, g.MemoryBytes, "embedded"
		return limits.Budget()
	}
	b := limits.Budget()
	b.LimitHeap()
	limitBuffers(b)
	return b
}

// logLevel returns nil for the level of the process.
func (o Options) logLevel() api.LogLevel {
	if o.Guest == nil {
		return nil
	}
	return o.Guest.LogLevel
}

// boundListeners holds the listeners of Options.Bound until the node serves them.
type boundListeners struct {
	mu        sync.Mutex
	byAddress map[string]net.Listener
}

// take returns the listener for an address, at most once.
func (b *boundListeners) take(address string) net.Listener {
	b.mu.Lock()
	defer b.mu.Unlock()
	ln := b.byAddress[address]
	delete(b.byAddress, address)
	return ln
}

func (b *boundListeners) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, ln := range b.byAddress {
		_ = ln.Close() // it has served nothing
	}
}
