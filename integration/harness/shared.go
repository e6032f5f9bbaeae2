//go:build integration

package harness

import (
	"fmt"
	"os"
	"sync"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/watchdog"
)

// Shared is a node that the tests of a package share, including parallel ones. TestMain must end
// it.
type Shared struct {
	mu   sync.Mutex
	node *Node
}

// Node returns the node, which the test must not stop. The first call starts it, with the given
// lines of server.properties.
func (s *Shared) Node(t *testing.T, settings ...string) *Node {
	t.Helper()
	if productionFor(t, settings) != nil {
		return Start(t, settings...) // its port mappings end with the test
	}
	watchdog.Context(t) // starts the test's deadline
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.node == nil {
		dir, err := os.MkdirTemp("", "klamm-shared-")
		check.NoError(t, err)
		s.node = single(t, "", dir, withTier(t, "", dir, settings))
		s.node.shared = true
		s.node.Format()
		s.node.Restart()
	} else {
		s.node.watchLogDuring(t)
	}
	return &Node{t: t, id: s.node.id, dir: s.node.dir, Address: s.node.Address, Controller: s.node.Controller, shared: true}
}

// End kills the process. If tests have failed, it keeps the log and prints its path.
func (s *Shared) End(failed bool) {
	if s.node == nil {
		return
	}
	if s.node.cmd != nil {
		_ = s.node.cmd.Process.Kill() // fails only if it has exited
		<-s.node.done
	}
	if failed {
		fmt.Fprintf(os.Stderr, "the log of the node that the tests share: %s\n", s.node.logPath())
		return
	}
	_ = os.RemoveAll(s.node.dir)
}
