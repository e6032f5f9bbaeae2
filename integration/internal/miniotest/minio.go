//go:build integration

// Package miniotest runs a real MinIO on loopback, with static keys and one bucket.
package miniotest

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"golang.org/x/sys/unix"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/backend"
)

// Every server has this bucket, region and keys.
const (
	Bucket          = "klamm"
	Region          = "eu-central-1"
	AccessKeyID     = "minio-test-id"
	SecretAccessKey = "minio-test-S3cret"
)

// Server is a MinIO process. Only one goroutine at a time may stop, freeze or restart it.
type Server struct {
	// Address is its host and port.
	Address string

	t   *testing.T
	dir string
	log *os.File
	cmd *exec.Cmd
}

// Start returns a server with an empty bucket. It is killed when the test ends.
func Start(t *testing.T) *Server {
	t.Helper()
	dir := t.TempDir()
	log, err := os.Create(filepath.Join(dir, "log"))
	check.NoError(t, err)
	s := &Server{Address: "127.0.0.1:" + harness.FreePort(t), t: t, dir: dir, log: log}
	t.Cleanup(func() {
		s.Stop()
		log.Close()
		if t.Failed() {
			t.Logf("output of MinIO:\n%s", check.Clip(string(check.ReadFile(t, log.Name()))))
		}
	})
	s.Restart()
	return s
}

// Config describes a prefix of the bucket.
func (s *Server) Config(prefix string) backend.Config {
	return backend.Config{URL: "s3://" + Bucket + "/" + prefix, Endpoint: "http://" + s.Address, Region: Region, AccessKeyID: AccessKeyID, SecretAccessKey: SecretAccessKey}
}

// Settings make a broker tier to a prefix of the bucket.
func (s *Server) Settings(prefix string) []string {
	c := s.Config(prefix)
	return []string{
		"remote.log.storage.system.enable=true",
		"klamm.remote.url=" + c.URL,
		"klamm.remote.s3.endpoint=" + c.Endpoint,
		"klamm.remote.s3.region=" + c.Region,
		"klamm.remote.s3.access.key.id=" + c.AccessKeyID,
		"klamm.remote.s3.secret.access.key=" + c.SecretAccessKey,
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
		_ = s.cmd.Process.Kill() // fails only if it has exited
		_ = s.cmd.Wait()
		s.cmd = nil
	}
}

// Restart stops the server, starts it with the same address and data, and waits until it serves.
func (s *Server) Restart() {
	s.t.Helper()
	s.Stop()
	program := harness.Need(s.t, "minio", "micromamba install -c conda-forge minio-server")
	cmd := exec.Command(program, "server", "--quiet", "--address", s.Address, filepath.Join(s.dir, "data"))
	cmd.Env = []string{
		"HOME=" + s.dir, "MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_SITE_REGION=" + Region,
		"MINIO_ROOT_USER=" + AccessKeyID, "MINIO_ROOT_PASSWORD=" + SecretAccessKey,
	}
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = s.log, s.log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	check.NoError(s.t, cmd.Start())
	s.cmd = cmd
	client, err := minio.New(s.Address, &minio.Options{
		Creds: credentials.NewStaticV4(AccessKeyID, SecretAccessKey, ""), Region: Region, MaxRetries: 1,
		Transport: &http.Transport{DisableKeepAlives: true, ResponseHeaderTimeout: objectstore.StallTimeout},
	})
	check.NoError(s.t, err)
	store := s.Store("")
	check.Eventually(s.t, time.Minute, "MinIO serves its bucket", func() bool {
		_ = client.MakeBucket(s.t.Context(), Bucket, minio.MakeBucketOptions{Region: Region}) // It may exist.
		_, err := store.List(s.t.Context(), objectstore.Query{Limit: 1})
		return err == nil
	})
}

// Freeze suspends the running server, so that requests hang.
func (s *Server) Freeze() {
	s.t.Helper()
	check.NoError(s.t, s.cmd.Process.Signal(syscall.SIGSTOP))
	check.NoError(s.t, unix.Waitid(unix.P_PID, s.cmd.Process.Pid, new(unix.Siginfo), unix.WSTOPPED|unix.WEXITED|unix.WNOWAIT, nil))
}

// Thaw ends a Freeze.
func (s *Server) Thaw() {
	s.t.Helper()
	check.NoError(s.t, s.cmd.Process.Signal(syscall.SIGCONT))
}
