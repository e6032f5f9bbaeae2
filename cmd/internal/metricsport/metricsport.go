// Package metricsport binds a node's metrics listener, and lets klamm probe find it.
//
// The container image gives every node the same port, which its user has not chosen. Containers
// that share the host's network cannot all have it, so the others take a free port and record it
// in their own /tmp for the health check.
package metricsport

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"syscall"
)

// ImageDefault is the value of KAFKA_KLAMM_METRICS_LISTENER in the image.
const ImageDefault = ":9404"

func recordPath() string { return filepath.Join(os.TempDir(), "klamm-metrics-listener") }

// Listen binds an address. moved reports that it is the image's default, and was taken.
func Listen(ctx context.Context, address string, inImage bool) (ln net.Listener, moved bool, err error) {
	if inImage && address == ImageDefault {
		return listenOrMove(ctx, address)
	}
	ln, err = new(net.ListenConfig).Listen(ctx, "tcp", address)
	return ln, false, err
}

func listenOrMove(ctx context.Context, address string) (ln net.Listener, moved bool, err error) {
	_ = os.Remove(recordPath()) // it exists only if this container has moved before, and is then writable
	var lc net.ListenConfig
	ln, err = lc.Listen(ctx, "tcp", address)
	if !errors.Is(err, syscall.EADDRINUSE) {
		return ln, false, err
	}
	free, freeErr := lc.Listen(ctx, "tcp", "localhost:0")
	if freeErr != nil {
		return nil, false, err
	}
	if os.WriteFile(recordPath(), []byte(free.Addr().String()), 0o644) != nil {
		// The health check would ask the other node.
		return nil, false, errors.Join(err, free.Close())
	}
	return free, true, nil
}

// Actual returns where the local node serves the metrics that it was told to serve at an address.
func Actual(address string) string {
	if address != ImageDefault {
		return address
	}
	recorded, err := os.ReadFile(recordPath())
	if err != nil {
		return address
	}
	return string(recorded)
}
