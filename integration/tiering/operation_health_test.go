//go:build integration

package tiering

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/miniotest"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/remotetest"
)

func TestHealthNamesAWrongSetting(t *testing.T) {
	t.Parallel()
	nodelog.Expect(t, "remote storage is unavailable")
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
	remotetest.NeedDirectory(t, "it takes the whole bucket away, as an unmounted volume does")
	t.Parallel()
	bucket := remotetest.New(t)
	n := harness.Start(t, opSettings(bucket)...)
	s := opShell{World: n.World()}
	s.tier("a")
	n.Stop()
	check.NoError(t, os.RemoveAll(n.Data("events-0")))
	check.NoError(t, os.Rename(bucket.Dir, bucket.Dir+".away"))
	n.Restart()
	s.await("cluster health", "does not serve 1 partition(s), such as events-0")
	s.run(false, "remote status --json", `"remoteBytes": -1`)
	check.NoError(t, os.Rename(bucket.Dir+".away", bucket.Dir))
	s.await("remote status --json", `"problems": []`)
}

func TestHealthNamesAnObjectThatALookupMisses(t *testing.T) {
	t.Parallel()
	bucket := remotetest.New(t)
	n := harness.Start(t, opSettings(bucket)...)
	s := opShell{World: n.World()}
	s.tier("a")
	object := bucket.Glob(segmentKeys)[0]
	client, err := kgo.NewClient(kgo.SeedBrokers(n.Address), kgo.RequestRetries(0))
	check.NoError(t, err)
	defer client.Close()
	finds := func() bool {
		offsets, err := kadm.NewClient(client).ListOffsetsAfterMilli(t.Context(), 1, "events")
		return err == nil && offsets.Error() == nil
	}
	content := bucket.Remove(object)
	check.Equal(t, "the lookup succeeds", finds(), false)
	s.run(false, "cluster health", object)
	bucket.Write(object, content)
	check.Equal(t, "the lookup succeeds", finds(), true)
	s.run(true, "cluster health")
}

func TestHealthNamesAnObjectThatTheBucketRefuses(t *testing.T) {
	harness.Soak(t)
	remotetest.NeedDirectory(t, "a symbolic link makes the object unreadable")
	t.Parallel()
	bucket := remotetest.New(t)
	s := opShell{World: harness.Start(t, opSettings(bucket)...).World()}
	s.tier("a")
	object := filepath.Join(bucket.Dir, bucket.Glob(segmentKeys)[0])
	nodelog.Expect(t, "too many levels of symbolic links")
	check.NoError(t, os.Remove(object))
	check.NoError(t, os.Symlink(object, object)) // not even root can open it
	s.run(false, "topic consume events --exit-at-end --timeout 40s")
	s.await("cluster health", "cannot read remote records of events-0")
}
