//go:build integration

package quorum

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/requests"
)

func newWorld(t *testing.T, c *harness.Cluster) *harness.World {
	t.Helper()
	return harness.NewWorld(t, c, kgo.MetadataMinAge(100*time.Millisecond))
}

// createTopic creates a topic with a config of its own.
func createTopic(w *harness.World, name string, partitions int32, replicas int16) {
	w.T.Helper()
	clustertest.CreateWhenPossible(w, requests.Topic(name, partitions, replicas, "retention.ms=7200000"))
}

// topicMetadata returns a topic from a Metadata response.
func topicMetadata(w *harness.World, name string) kmsg.MetadataResponseTopic {
	w.T.Helper()
	return harness.Ask[*kmsg.MetadataResponse](w, harness.MetadataRequest(name)).Topics[0]
}

// files returns the contents of a directory's files, by path.
func files(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		all[path] = string(content)
		return err
	})
	check.NoError(t, err)
	return all
}
