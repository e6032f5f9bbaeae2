//go:build integration

package miniotest

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/linux"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/backend"
)

// Server is the process of an S3 server. Only one goroutine at a time may stop, freeze or restart it.
type Server struct {
	Endpoint

	t   *testing.T
	dir string
	log *os.File
	cmd *exec.Cmd
	// leftovers match the files that a killed server leaves outside dir.
	leftovers []string
	// launch starts the process, and waits until it serves.
	launch func() (*exec.Cmd, error)
}

// Start returns a MinIO with an empty bucket. It is killed when the test ends.
func Start(t *testing.T) *Server {
	t.Helper()
	s := ownServer(t)
	s.startMinIO()
	return s
}

// OnEach runs a test on MinIO, and in the soak also on SeaweedFS.
func OnEach(t *testing.T, test func(*testing.T, *Server)) {
	t.Run("MinIO", func(t *testing.T) { test(t, Start(t)) })
	if harness.Soaking() {
		t.Run("SeaweedFS", func(t *testing.T) {
			s := ownServer(t)
			s.startSeaweedFS()
			test(t, s)
		})
	}
}

func (s *Server) startMinIO() {
	s.t.Helper()
	harness.Need(s.t, "minio", "PATH=$PATH:$(scripts/programs minio)")
	s.launch = func() (*exec.Cmd, error) { return Launch(s.t.Context(), s.Address, s.dir, s.log) }
	s.Restart()
}

// ownServer prepares a server that ends with the test. KLAMM_STORE would only repeat such a test.
func ownServer(t *testing.T) *Server {
	t.Helper()
	if Selected() != "" {
		t.Skip("this test starts its own server, and runs without KLAMM_STORE")
	}
	s := newServer(t)
	t.Cleanup(func() {
		s.logIfFailed(t)
		s.remove()
	})
	return s
}

func newServer(t *testing.T) *Server {
	t.Helper()
	dir, err := os.MkdirTemp("", "klamm-s3-")
	check.NoError(t, err)
	log, err := os.Create(filepath.Join(dir, "log"))
	check.NoError(t, err)
	return &Server{Endpoint: Endpoint{"127.0.0.1:" + harness.FreePort(t)}, t: t, dir: dir, log: log}
}

func (s *Server) logIfFailed(t *testing.T) {
	if t.Failed() {
		t.Logf("output of the S3 server:\n%s", check.Clip(string(check.ReadFile(t, s.log.Name()))))
	}
}

// remove kills the server, and deletes its files.
func (s *Server) remove() {
	s.Stop()
	s.log.Close()
	os.RemoveAll(s.dir)
	for _, pattern := range s.leftovers {
		files, _ := filepath.Glob(pattern)
		for _, file := range files {
			os.Remove(file)
		}
	}
}

// Store opens a prefix of the bucket.
func (s *Server) Store(prefix string) objectstore.Store {
	store, err := backend.Open(s.Config(prefix))
	check.NoError(s.t, err)
	return store
}

// Stop kills the server if it is running.
func (s *Server) Stop() {
	if s.cmd != nil {
		nodelog.Fault(s.t)
		_ = s.cmd.Process.Kill() // fails only if it has exited
		_ = s.cmd.Wait()
		s.cmd = nil
	}
}

// Restart stops the server, starts it with the same address and data, and waits until it serves.
func (s *Server) Restart() {
	s.t.Helper()
	s.Stop()
	var err error
	s.cmd, err = s.launch()
	check.NoError(s.t, err)
}

// Freeze suspends the running server, so that requests hang.
func (s *Server) Freeze() {
	s.t.Helper()
	nodelog.Fault(s.t)
	check.NoError(s.t, s.cmd.Process.Signal(syscall.SIGSTOP))
	check.NoError(s.t, linux.AwaitStop(s.cmd.Process.Pid))
}

// Thaw ends a Freeze.
func (s *Server) Thaw() {
	s.t.Helper()
	check.NoError(s.t, s.cmd.Process.Signal(syscall.SIGCONT))
}
