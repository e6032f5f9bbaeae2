//go:build integration

package tiering

import (
	"os"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/miniotest"
)

func TestHealthNamesAWrongSetting(t *testing.T) {
	t.Parallel()
	server, nodes := miniotest.Start(t), make(map[string]*harness.Node)
	const secret = "mistyped-secret"
	for key, value := range map[string]string{
		"klamm.remote.url": "s3://missing", "klamm.remote.s3.secret.access.key": secret, "klamm.remote.s3.endpoint": "https://" + server.Address,
	} {
		nodes[key] = harness.Start(t, append(server.Settings("health"), key+"="+value)...)
	}
	for key, n := range nodes {
		s := opShell{World: n.World()}
		out := s.await("cluster health", "cannot use remote storage") + s.run(false, "remote status", key) + n.Log()
		check.Equal(t, "the secret is shown", strings.Contains(out, secret), false)
	}
}

func TestHealthShowsALeaderThatAwaitsTheBucket(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	bucket := t.TempDir()
	n := harness.Start(t, opSettings(bucket)...)
	s := opShell{World: n.World()}
	s.tier("a")
	n.Stop()
	check.NoError(t, os.RemoveAll(n.Data("events-0")))
	check.NoError(t, os.Rename(bucket, bucket+".away"))
	n.Restart()
	s.await("cluster health", "does not serve 1 partition(s), such as events-0")
	s.run(false, "remote status --json", `"remoteBytes": -1`)
	check.NoError(t, os.Rename(bucket+".away", bucket))
	s.await("remote status --json", `"problems": []`)
}
