package klamm

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klamm/klamm/cmd/node"
	"github.com/klamm/klamm/config/properties"
	"github.com/klamm/klamm/internal/base/scratch"
	"github.com/klamm/klamm/internal/base/system"
	"github.com/klamm/klamm/internal/node/single"
)

// Config describes a node. The zero value is a node on a free port with a temporary directory.
type Config struct {
	// Dir holds the node's data. It must be empty, missing or that of an earlier node.
	// The default is a temporary directory, which Close removes.
	Dir string
	// Listen is the HOST:PORT for clients, where port 0 takes a free one. The default is 127.0.0.1:0.
	Listen string
	// Settings are keys and values of server.properties. An unknown key is an error.
	Settings map[string]string
	// Log receives the node's log as JSON lines, from level info. The default discards it.
	Log io.Writer
	// MemoryBytes and OpenFiles are the node's share of the process, from which its limits follow.
	// Nothing is allocated in advance. The defaults are a sixteenth of the process's limits, but
	// at most 256 MiB and 4,096. All nodes together may have three quarters of each limit.
	MemoryBytes int64
	OpenFiles   int
}

// Node is a running node. Its methods are safe for concurrent use.
type Node struct {
	removeTemporary func() error

	addrs []string
	dir   string
	stop  context.CancelFunc
	done  chan struct{}
	err   error // set before done is closed
}

// Start starts a node and returns once it serves clients. ctx limits only the start; the node
// runs until Close.
func Start(ctx context.Context, cfg Config) (*Node, error) {
	if err := system.CheckNode(); err != nil {
		return nil, err
	}
	guest, err := process.claim(cfg.MemoryBytes, cfg.OpenFiles)
	if err != nil {
		return nil, err
	}
	n := &Node{done: make(chan struct{}), removeTemporary: func() error { return nil }}
	release := func() error {
		process.release(guest)
		return n.removeTemporary()
	}
	setup, err := n.prepare(cfg)
	if err != nil {
		return nil, errors.Join(err, release())
	}
	ready, level := make(chan struct{}), newLogLevel()
	guest.LogLevel = level
	opts := node.Options{Version: "embedded", Log: level.logger(cfg.Log), Bound: setup.Bound, Ready: func() { close(ready) }, Guest: &guest}
	for _, w := range setup.Config.Warnings {
		opts.Log.Warn().Str("detail", w.Text).Msg("configuration warning")
	}
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	n.stop = stop
	go func() {
		defer close(n.done)
		err := node.RunWith(running, setup.Config, opts)
		if running.Err() != nil && errors.Is(err, context.Canceled) {
			err = nil
		}
		n.err = errors.Join(err, release())
	}()
	select {
	case <-n.done:
		return nil, n.Close()
	case <-ready:
	case <-ctx.Done():
	}
	if ctx.Err() != nil {
		return nil, errors.Join(context.Cause(ctx), n.Close())
	}
	return n, nil
}

// prepare binds the ports and formats the directory.
func (n *Node) prepare(cfg Config) (_ *single.Setup, err error) {
	// The host may change its working directory.
	dir, err := filepath.Abs(cmp.Or(cfg.Dir, os.TempDir()))
	if err == nil && cfg.Dir == "" {
		dir, err = n.makeTemporary(dir)
	}
	if err != nil {
		return nil, err
	}
	n.dir = dir
	spec := single.Spec{
		Dir: dir, Listen: cmp.Or(cfg.Listen, "127.0.0.1:0"), Env: os.Environ(),
		Name: "Config.Settings", DirName: "Config.Dir", ListenName: "Config.Listen",
		Settings: []properties.Property{{Key: "group.initial.rebalance.delay.ms", Value: "0", Line: properties.LineProgram}},
	}
	for _, key := range slices.Sorted(maps.Keys(cfg.Settings)) {
		spec.Settings = append(spec.Settings, properties.Property{Key: key, Value: cfg.Settings[key], Line: properties.LineProgram})
	}
	setup, err := single.Configure(spec)
	if err != nil {
		return nil, err
	}
	// By default nobody reads the log, where a warning would go.
	for _, w := range setup.Config.Warnings {
		if slices.Contains(setup.Config.Unknown, w.Key) {
			err = errors.Join(err, errors.New(strings.Replace(w.Text, "ignored: ", "", 1)))
		}
	}
	if err == nil {
		_, err = setup.Format()
	}
	if err != nil {
		setup.Close()
		return nil, err
	}
	n.addrs = []string{setup.Config.Listeners.Advertised[0].Address()}
	return setup, nil
}

// makeTemporary creates a directory that the node deletes at its exit, and so never syncs.
func (n *Node) makeTemporary(parent string) (string, error) {
	dir, err := os.MkdirTemp(parent, "klamm-")
	if err != nil {
		return "", err
	}
	unlist := scratch.Add(dir)
	n.removeTemporary = func() error {
		defer unlist()
		return os.RemoveAll(dir)
	}
	return dir, nil
}

// Addrs returns the bootstrap servers for clients, as HOST:PORT.
func (n *Node) Addrs() []string { return slices.Clone(n.addrs) }

// Dir returns the directory with the node's data.
func (n *Node) Dir() string { return n.dir }

// Done returns a channel that is closed when the node has stopped, after Close or after a
// failure such as that of its disk. Close then returns the reason.
func (n *Node) Done() <-chan struct{} { return n.done }

// Close shuts the node down cleanly, and returns once its goroutines have ended and its files
// and ports are closed. It may be called repeatedly.
func (n *Node) Close() error {
	n.stop()
	<-n.done
	return n.err
}
