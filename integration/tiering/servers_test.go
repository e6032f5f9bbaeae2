//go:build integration

package tiering

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7/pkg/lifecycle"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/miniotest"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/remotetest"
	"github.com/klamm/klamm/internal/remote/objectstore"
)

// startOn starts nodes that tier to a server's bucket.
func startOn(t *testing.T, e miniotest.Endpoint, nodes int) opShell {
	return opShell{World: harness.NewWorld(t, harness.StartCluster(t, nodes, slices.Concat(opSettings(remotetest.New(t)), e.Settings("a b+c="))...))}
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

func TestHealthNamesARuleThatExpiresCurrentObjects(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	server := miniotest.Start(t)
	client, err := server.Client()
	check.NoError(t, err)
	setRule := func(rule lifecycle.Rule) {
		rule.Status = "Enabled"
		check.NoError(t, client.SetBucketLifecycle(t.Context(), miniotest.Bucket, &lifecycle.Configuration{Rules: []lifecycle.Rule{rule}}))
	}
	// This is the rule that the manual asks of a versioned bucket.
	noncurrent := lifecycle.Rule{
		ID: "versions", NoncurrentVersionExpiration: lifecycle.NoncurrentVersionExpiration{NoncurrentDays: 1}, Expiration: lifecycle.Expiration{DeleteMarker: true},
	}
	check.NoError(t, client.EnableVersioning(t.Context(), miniotest.Bucket))
	setRule(noncurrent)
	s := startOn(t, server.Endpoint, 1)
	s.tier("a")
	s.run(true, "remote status --json", `"problems": []`)

	setRule(lifecycle.Rule{ID: "tidy-up", Expiration: lifecycle.Expiration{Days: 1}})
	s.Produce("events", "b")
	s.await("cluster health", `the lifecycle rule "tidy-up"`)
	setRule(noncurrent)
	s.Await("the end of the problem", func() bool {
		s.Produce("events", "c")
		return strings.Contains(s.run(true, "remote status --json"), `"problems": []`)
	})
}

func TestStatusNamesARefusedWriteBeforeAnyTopicIsTiered(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	nodelog.Expect(t, "AccessDenied")
	var refuses atomic.Bool
	refuses.Store(true)
	proxy := miniotest.Start(t).Proxy(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.Method == http.MethodPut && refuses.Load() {
			w.WriteHeader(http.StatusForbidden)
			io.WriteString(w, "<Error><Code>AccessDenied</Code></Error>")
			return
		}
		server.ServeHTTP(w, r)
	})
	s := startOn(t, proxy, 1)
	s.await("remote status", "AccessDenied")
	s.run(false, "remote status", "klamm.remote.s3.encryption")
	refuses.Store(false)
	s.await("remote status --json", `"problems": []`)
}
