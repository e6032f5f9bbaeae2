//go:build integration

package quorum

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
)

func newWorld(t *testing.T, c *harness.Cluster) *harness.World {
	t.Helper()
	return harness.NewWorld(t, c, kgo.MetadataMinAge(100*time.Millisecond))
}

// creation is a request for a topic with a config of its own.
func creation(name string, partitions int32, replicas int16) *kmsg.CreateTopicsRequest {
	req := requests.CreateTopics(requests.Topic(name, partitions, replicas, "retention.ms=7200000"))
	req.TimeoutMillis = 60_000
	return req
}

// createTopic creates a topic. An attempt that was cut off may have created it.
func createTopic(w *harness.World, name string, partitions int32, replicas int16) {
	w.T.Helper()
	w.Await("topic "+name, func() bool {
		resp := harness.Ask[*kmsg.CreateTopicsResponse](w, creation(name, partitions, replicas))
		code := protocol.Error(resp.Topics[0].ErrorCode)
		if code == protocol.ErrInvalidTopicException {
			w.T.Fatalf("%s: %v", name, code)
		}
		return code == protocol.None || code == protocol.ErrTopicAlreadyExists
	})
}

// topicMetadata returns a topic from a Metadata response.
func topicMetadata(w *harness.World, name string) kmsg.MetadataResponseTopic {
	w.T.Helper()
	return harness.Ask[*kmsg.MetadataResponse](w, harness.MetadataRequest(name)).Topics[0]
}

// awaitInSync waits until all partitions have a leader and so many replicas in sync.
func awaitInSync(w *harness.World, name string, replicas int) {
	w.T.Helper()
	w.Await(fmt.Sprintf("%s with %d in sync", name, replicas), func() bool {
		t := topicMetadata(w, name)
		return t.ErrorCode == 0 && !slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool {
			return p.Leader < 0 || len(p.ISR) != replicas
		})
	})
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
