package klamm

import (
	"cmp"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/cmd/node"
	"github.com/klamm/klamm/internal/base/resources"
)

// The bounds of a node's default share. A share below the minimum cannot serve default clients.
const (
	minMemoryBytes, maxDefaultMemoryBytes = 32 << 20, 256 << 20
	minOpenFiles, maxDefaultOpenFiles     = 64, 4096
)

// ledger keeps the shares of all running nodes within the limits of the process.
type ledger struct {
	detect func() resources.Limits

	mu          sync.Mutex
	memoryBytes int64
	openFiles   int
}

var process = &ledger{detect: resources.Detect}

// claim reserves a share. Zero selects the default.
func (l *ledger) claim(memoryBytes int64, openFiles int) (node.Guest, error) {
	limits := l.detect()
	g := node.Guest{
		MemoryBytes: cmp.Or(memoryBytes, max(minMemoryBytes, min(limits.MemoryBytes/16, maxDefaultMemoryBytes))),
		OpenFiles:   cmp.Or(openFiles, max(minOpenFiles, min(limits.Descriptors/16, maxDefaultOpenFiles))),
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	freeMemory, freeFiles := limits.MemoryBytes/4*3-l.memoryBytes, limits.Descriptors/4*3-l.openFiles
	switch {
	case g.MemoryBytes < minMemoryBytes || g.OpenFiles < minOpenFiles:
		return g, fmt.Errorf("a node needs Config.MemoryBytes of at least %d and Config.OpenFiles of at least %d, got %d and %d", minMemoryBytes, minOpenFiles, g.MemoryBytes, g.OpenFiles)
	case g.MemoryBytes > freeMemory:
		return g, fmt.Errorf("the node needs %d MiB, and %d MiB of the process's limit (%s) are left for nodes; lower Config.MemoryBytes, or close other nodes",
			g.MemoryBytes>>20, freeMemory>>20, limits.MemorySource)
	case g.OpenFiles > freeFiles:
		return g, fmt.Errorf("the node needs %d open files, and %d of RLIMIT_NOFILE are left for nodes; lower Config.OpenFiles, or close other nodes", g.OpenFiles, freeFiles)
	}
	l.memoryBytes += g.MemoryBytes
	l.openFiles += g.OpenFiles
	return g, nil
}

func (l *ledger) release(g node.Guest) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.memoryBytes -= g.MemoryBytes
	l.openFiles -= g.OpenFiles
}

// logLevel is the log level of one node, which clients can change with the BROKER_LOGGER config.
// It is a zerolog.Sampler, because a logger's own level is immutable.
type logLevel struct{ level atomic.Int32 }

func newLogLevel() *logLevel {
	l := new(logLevel)
	l.SetLevel(zerolog.InfoLevel)
	return l
}

func (l *logLevel) Level() zerolog.Level            { return zerolog.Level(l.level.Load()) }
func (l *logLevel) SetLevel(level zerolog.Level)    { l.level.Store(int32(level)) }
func (l *logLevel) Sample(level zerolog.Level) bool { return level >= l.Level() }

func (l *logLevel) logger(w io.Writer) zerolog.Logger {
	if w == nil {
		return zerolog.Nop()
	}
	return zerolog.New(zerolog.SyncWriter(w)).Sample(l).With().Timestamp().Logger()
}
