//go:build integration

package miniotest

import (
	"os"
	"sync"
	"testing"
)

// Selected returns the server that KLAMM_STORE names, or "" if the tests' buckets are directories.
func Selected() string { return os.Getenv("KLAMM_STORE") }

// shared is the selected server. All tests of a package use one, because SeaweedFS takes seconds to start.
var shared struct {
	sync.Mutex
	server *Server
	ready  bool
}

// Shared returns the selected server, and starts it on first use. TestMain must call StopShared.
func Shared(t *testing.T) Endpoint {
	t.Helper()
	shared.Lock()
	defer shared.Unlock()
	if shared.server == nil {
		start := map[string]func(*Server){"minio": (*Server).startMinIO, "seaweedfs": (*Server).startSeaweedFS}[Selected()]
		if start == nil {
			t.Fatalf("KLAMM_STORE is %q: set it to minio or seaweedfs, or unset it", Selected())
		}
		shared.server = newServer(t)
		start(shared.server)
		shared.ready = true
	}
	t.Cleanup(func() { shared.server.logIfFailed(t) })
	if !shared.ready {
		t.Fatalf("%s has not started", Selected())
	}
	return shared.server.Endpoint
}

// StopShared kills the server of Shared, and removes its data.
func StopShared() {
	shared.Lock()
	defer shared.Unlock()
	if shared.server != nil {
		shared.server.remove()
	}
}
