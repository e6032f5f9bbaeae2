//go:build integration

package miniotest

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/internal/remote/objectstore"
)

// startSeaweedFS runs a master, a volume server, a filer and the S3 gateway in one process.
func (s *Server) startSeaweedFS() {
	t := s.t
	t.Helper()
	harness.Need(t, "weed", "PATH=$PATH:$(scripts/programs weed)")
	identities := filepath.Join(s.dir, "s3.json")
	const admin = `{"identities": [{"name": "klamm", "credentials": [{"accessKey": %q, "secretKey": %q}], "actions": ["Admin", "Read", "List", "Write"]}]}`
	check.NoError(t, os.WriteFile(identities, fmt.Appendf(nil, admin, AccessKeyID, SecretAccessKey), 0o600))
	host, port, err := net.SplitHostPort(s.Address)
	check.NoError(t, err)
	args := []string{
		"server", "-dir=" + s.dir, "-ip=" + host, "-ip.bind=" + host, "-master.telemetry=false", "-master.peers=none",
		"-master.volumeSizeLimitMB=512", "-volume.max=32", "-volume.minFreeSpace=1MiB",
		"-s3", "-s3.config=" + identities, "-s3.port=" + port, "-s3.port.iceberg=0",
	}
	ports := []string{port}
	for _, flag := range []string{"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc", "s3.port.grpc"} {
		port := harness.FreePort(t)
		args, ports = append(args, "-"+flag+"="+port), append(ports, port)
	}
	for _, port := range ports {
		s.leftovers = append(s.leftovers, "/tmp/seaweedfs-*-"+port+".sock")
	}
	s.launch = func() (*exec.Cmd, error) {
		cmd := exec.Command("weed", args...)
		cmd.Dir, cmd.Env = s.dir, []string{"HOME=" + s.dir, "TMPDIR=" + s.dir}
		return launch(t.Context(), cmd, s.Address, s.log)
	}
	s.Restart()
	// The gateway lists its bucket before the volume server has joined.
	store := s.Store("").(objectstore.WriteChecker)
	check.Eventually(t, 2*time.Minute, "SeaweedFS takes writes", func() bool { return store.CheckWrite(t.Context()) == nil })
}
