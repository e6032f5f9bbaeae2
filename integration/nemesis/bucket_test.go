//go:build integration

package nemesis

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/miniotest"
	"github.com/klamm/klamm/integration/internal/tiertest"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/protocol"
)

const (
	bucketPrefix = "nemesis"
	deleteDelay  = 5 * time.Second
)

// bucket is the remote storage of a tiered scenario.
type bucket struct {
	*miniotest.Server
	store  objectstore.Store
	topics map[string]protocol.UUID // the tiered ones
}

// startTiered starts MinIO and the nodes on one loopback interface.
func startTiered(t *testing.T, h harness.Hosts) (*harness.Cluster, *bucket) {
	t.Helper()
	server := miniotest.Start(t)
	settings := slices.Concat(h.Settings, server.Settings(bucketPrefix), []string{
		"remote.log.manager.task.interval.ms=1000", fmt.Sprint("klamm.remote.delete.delay.ms=", deleteDelay.Milliseconds()),
	})
	return harness.StartSplit(t, make([]harness.Kind, h.Controllers), make([]harness.Kind, h.Brokers), settings...),
		&bucket{server, server.Store(bucketPrefix), map[string]protocol.UUID{}}
}

// tier makes the replicas of topics roll about once a second, each at offsets of its own.
func (w *world) tier(topics ...string) {
	w.T.Helper()
	for _, name := range topics {
		w.SetTopicConfigs(name, slices.Concat(tiertest.Eager, []string{"segment.ms=2000"})...)
		w.bucket.topics[name] = w.TopicID(name)
	}
}

// beforeFinalRead waits until only the bucket has the records of those topics that are tiered.
func (w *world) beforeFinalRead(topics ...string) {
	w.T.Helper()
	if !w.tiered {
		return
	}
	for _, name := range topics {
		end := w.Count(name)
		if offsets := tiertest.AwaitRemote(w.T, w.Client, name); offsets < end || end == 0 {
			w.T.Errorf("%d of the %d offsets of %s are only remote, want all", offsets, end, name)
		}
	}
}

// folder returns a partition's place in the bucket, and false before the first write.
func (w *world) folder(name string, partition int32) (remote.Partition, bool) {
	w.T.Helper()
	stores, err := w.bucket.store.List(w.Within(), objectstore.Query{Folders: true})
	check.NoError(w.T, err)
	for _, s := range stores {
		if id, err := protocol.ParseUUID(strings.TrimSuffix(s.Key, "/")); err == nil {
			return remote.Cluster{Store: w.bucket.store, ID: id}.Partition(w.bucket.topics[name], partition), true
		}
	}
	return remote.Partition{}, false
}

// unlisted returns a partition's newest manifest, or nil, and the objects that it does not need. It
// stops the test if an object of the manifest is missing.
func (w *world) unlisted(name string, partition int32) (m *remote.Manifest, others []string) {
	w.T.Helper()
	folder, ok := w.folder(name, partition)
	if !ok {
		return nil, nil
	}
	head, err := folder.Load(w.Within(), nil)
	if check.NoError(w.T, err); head.Manifest == nil {
		return nil, nil
	}
	objects, err := folder.Store.List(w.Within(), objectstore.Query{Prefix: folder.Prefix})
	check.NoError(w.T, err)
	needed := head.Manifest.Names()
	for _, o := range objects {
		key := strings.TrimPrefix(o.Key, folder.Prefix)
		isCurrentClaim := strings.HasPrefix(key, fmt.Sprintf("writers/%d.", head.Manifest.ID.Epoch))
		if !needed[key] && !isCurrentClaim && key != head.Manifest.ID.ManifestName() {
			others = append(others, key)
		}
		delete(needed, key)
	}
	if len(needed) > 0 {
		w.T.Fatalf("%s lacks objects that its manifest lists: %v", folder.Prefix, needed)
	}
	return head.Manifest, others
}

// uploading reports whether a partition of the loaded topic has an object after its manifest's end.
func (w *world) uploading(partition int32) bool {
	w.T.Helper()
	m, others := w.unlisted(topic, partition)
	return slices.ContainsFunc(others, func(key string) bool { return strings.HasPrefix(key, fmt.Sprintf("%020d.", m.End)) })
}

// checkBucket requires that each partition ends up as one manifest with all its records, that no other
// object stays, and that every replica has removed its own copy.
func (w *world) checkBucket() {
	w.T.Helper()
	segments := 0
	for name := range w.bucket.topics {
		for p, end := range w.Ends(name) {
			var m *remote.Manifest
			var orphans []string
			if !check.Poll(w.T, w.Patience, deleteDelay/10, func() bool {
				m, orphans = w.unlisted(name, int32(p))
				return m != nil && m.End >= end && len(orphans) == 0
			}) {
				w.T.Fatalf("%s-%d ends at %d, and has the orphans %q and the manifest %+v", name, p, end, orphans, m)
			}
			if segments += len(m.Segments); m.LogStartOffset != 0 || len(m.Abandoned) > 0 {
				w.T.Errorf("%s-%d has given up records: %+v", name, p, m)
			}
			for _, id := range w.replicas {
				w.Await(fmt.Sprintf("broker %d to remove its segments of %s-%d", id, name, p), func() bool {
					files := w.Node(id).Segments(name, int32(p))
					return len(files) == 1 && strings.HasSuffix(files[0], fmt.Sprintf("%020d.log", m.End))
				})
			}
		}
	}
	w.T.Logf("the bucket has %d segments and no orphan", segments)
}

func (w *world) mustHaveLogged(text string) {
	w.T.Helper()
	if !slices.ContainsFunc(w.Nodes, func(n *harness.Node) bool { return strings.Contains(n.Log(), text) }) {
		w.T.Errorf("no broker has logged %q", text)
	}
}
