package nodecmd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/admin/console"
	"github.com/klamm/klamm/cmd/internal/decode"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/config"
)

// checkConsolePort refuses an address that the development node uses itself.
func checkConsolePort(listen string, node *config.Config) error {
	wanted, err := net.ResolveTCPAddr("tcp", listen)
	if err != nil {
		return nil // listenConsole explains it
	}
	takes := func(l config.Listener) bool {
		own, err := net.ResolveTCPAddr("tcp", l.Address())
		return err == nil && own.Port == wanted.Port && (own.IP == nil || own.IP.IsUnspecified() || own.IP.Equal(wanted.IP))
	}
	switch {
	case slices.ContainsFunc(node.Listeners.Broker, takes):
		return fmt.Errorf("--console %s: the node serves clients on that port; give --console another one, or port 0 for any", listen)
	case slices.ContainsFunc(node.Listeners.Controller, takes):
		return fmt.Errorf("--console %s: the node's own controller uses that port, the one after that of --listen; give --console another one, or port 0 for any", listen)
	}
	return nil
}

// startDevConsole serves the console of a development node until stop is called. The node
// need not be running yet.
func startDevConsole(ctx context.Context, listen, registry string, node *config.Config) (url string, stop func() error, _ error) {
	broker := node.Listeners.Advertised[0].Address()
	decoder, err := decode.New(map[string]string{decode.URLKey: registry})
	if err != nil {
		return "", nil, cli.Usagef("--schema-registry: %w", err)
	}
	if err := checkConsolePort(listen, node); err != nil {
		return "", nil, err
	}
	ln, err := listenConsole(ctx, "--console", listen, errNoConsoleLogin)
	if err != nil {
		return "", nil, err
	}
	c, err := admin.New(admin.Config{Servers: []string{broker}, Timeout: consoleTimeout, ReadLimit: cli.DefaultReadLimit})
	if err != nil {
		return "", nil, errors.Join(err, ln.Close())
	}
	settings := console.Config{Cluster: c, Name: broker, Hosts: []string{ln.host}, Decoder: decoder, Encoder: decoder, AllowChanges: true}
	if node.Remote.URL != "" {
		settings.Bucket = new(admin.BucketOf(node))
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan error, 1)
	go func() { done <- console.New(settings).Serve(ctx, ln) }()
	return ln.url("http", ln.host), func() error {
		defer c.Close()
		cancel()
		return <-done
	}, nil
}
