//go:build integration

package tiering

import (
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/miniotest"
	"github.com/klamm/klamm/internal/remote/objectstore"
)

// startOn starts nodes that tier to a server's bucket.
func startOn(t *testing.T, e miniotest.Endpoint, nodes int) opShell {
	return opShell{World: harness.NewWorld(t, harness.StartCluster(t, nodes, slices.Concat(opSettings(t.TempDir()), e.Settings("a b+c="))...))}
}

func TestLifeOfATopicOnEachServer(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	miniotest.OnEach(t, func(t *testing.T, server *miniotest.Server) {
		s, store := startOn(t, server.Endpoint, 2), server.Store("a b+c=")
		awaitObjects := func(part string, want int) {
			s.Await("the removal of objects", func() bool {
				objects, err := store.List(s.Within(), objectstore.Query{})
				check.NoError(t, err)
				return len(slices.DeleteFunc(objects, func(o objectstore.Object) bool { return !strings.Contains(o.Key, part) })) == want
			})
		}
		s.tier("a", "b", "c")
		check.Equal(t, "records", s.run(true, "topic consume events --exit-at-end"), "a\nb\nc\n")
		s.run(true, "remote verify --crc -c "+s.Nodes[0].Config(), "ok")
		s.run(true, "topic delete-records events --before 2 --yes")
		awaitObjects(".log", 1)
		check.Equal(t, "retained records", s.run(true, "topic consume events --exit-at-end"), "c\n")
		s.run(true, "topic delete events --yes")
		awaitObjects("/topics/", 0)
		s.run(true, "cluster health")
	})
}
