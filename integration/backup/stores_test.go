//go:build integration

package backup

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/miniotest"
	"github.com/klamm/klamm/integration/internal/tiertest"
	"github.com/klamm/klamm/integration/internal/txntest"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/backend"
	"github.com/klamm/klamm/internal/remote/objectstore/storetest"
)

// startOn starts one node with a prefix of a server's bucket.
func startOn(t *testing.T, e miniotest.Endpoint, prefix string, more ...string) site {
	return start(t, slices.Concat(e.Settings(prefix), more)...)
}

// lose kills the node once a point in its S3 bucket has everything that is committed now.
func (s site) lose(c backend.Config) {
	s.T.Helper()
	bucket, now := config.Remote{URL: c.URL, Endpoint: c.Endpoint, Region: c.Region, AccessKeyID: c.AccessKeyID, SecretAccessKey: c.SecretAccessKey}, time.Now()
	s.Await("a recovery point", func() bool {
		stores, err := admin.BackupStores(s.Within(), bucket, "")
		check.NoError(s.T, err)
		return len(stores) > 0 && stores[0].Points[0].Atomic && stores[0].Points[0].Time().After(now)
	})
	s.Nodes[0].Kill()
}

// fill writes a tiered topic, a topic with transactions, and a group's position.
func (s site) fill() {
	clustertest.CreateTopic(s.World, "events", 1, tiertest.Eager...)
	s.Produce("events", "a", "b")
	tiertest.AwaitRemote(s.T, s.Client, "events")
	s.run(0, "config set topics/events local.retention.ms=-2")
	s.Produce("events", "c")
	clustertest.CreateTopic(s.World, "invoices", 1)
	p := txntest.New(s.World, "biller", txntest.V2)
	p.Init(10 * time.Minute)
	for i, end := range []func(){p.Commit, p.Abort} {
		p.Send("invoices", 0, fmt.Sprint("invoice-", i))
		p.SendOffset("billing", "events", int64(i+1))
		end()
	}
}

func (s site) mustBeFilled() {
	s.T.Helper()
	check.Equal(s.T, "records", s.records("events"), "0:a 1:b 2:c")
	txntest.MustHaveCommitted(s.World, "invoices", "invoice-0")
	check.Equal(s.T, "committed offset", s.position("billing", "events"), 1)
}

func TestClusterReturnsFromEachServer(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	miniotest.OnEach(t, func(t *testing.T, server *miniotest.Server) {
		old := startOn(t, server.Endpoint, "old", withBackup)
		old.fill()
		old.lose(server.Config("old"))
		old.offline(0, "remote verify $C --offline --crc")
		s := startOn(t, server.Endpoint, "new", "klamm.remote.source.url="+server.Config("old").URL)
		s.run(0, "restore $C --yes", "restored 2 topic(s)")
		s.mustBeFilled()
		s.await("remote status events --json", `"state": "done"`)
		s.run(0, "remote verify $C --crc", "ok")
	})
}

// failSome fails a share of the requests, each in one of the ways in which stores and networks do.
func failSome(share float64, failed *atomic.Int64) func(http.ResponseWriter, *http.Request, http.Handler) {
	return func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if rand.Float64() >= share {
			server.ServeHTTP(w, r)
			return
		}
		switch failed.Add(1) % 4 {
		case 0:
			w.WriteHeader(http.StatusServiceUnavailable)
			io.WriteString(w, "<Error><Code>SlowDown</Code></Error>")
		case 1:
			w.WriteHeader(http.StatusInternalServerError)
		case 2:
			panic(http.ErrAbortHandler)
		case 3: // The response breaks in the middle.
			whole := httptest.NewRecorder()
			server.ServeHTTP(whole, r)
			for name, values := range whole.Header() {
				w.Header()[name] = values
			}
			w.WriteHeader(whole.Code)
			w.Write(whole.Body.Next(whole.Body.Len() / 2))
			w.(http.Flusher).Flush()
			panic(http.ErrAbortHandler)
		}
	}
}

func TestRestoresSucceedWhileRequestsFail(t *testing.T) {
	t.Parallel()
	const partitions = 4
	topics, restores := 10, 1
	if harness.Soaking() {
		topics, restores = 50, 20
	}
	server := miniotest.Start(t)
	old := startOn(t, server.Endpoint, "old", withBackup)
	var records []*kgo.Record
	for i := range topics {
		topic := fmt.Sprint("t", i)
		clustertest.CreateTopic(old.World, topic, partitions)
		for p := range int32(partitions) {
			records = append(records, &kgo.Record{Topic: topic, Partition: p, Value: fmt.Append(nil, topic, p)})
		}
	}
	check.NoError(t, old.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(old.Within(), records...).FirstErr())
	old.lose(server.Config("old"))

	var failed atomic.Int64
	proxy := server.Proxy(failSome(0.05, &failed))
	for i := range restores {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			s := startOn(t, proxy, fmt.Sprint("new", i), "klamm.remote.source.url="+server.Config("old").URL)
			s.run(0, "restore $C --yes", fmt.Sprintf("restored %d topic(s)", topics))
			client := s.NewClient(kgo.ConsumeRegex(), kgo.ConsumeTopics(`^t\d+$`))
			for read := 0; read < len(records); {
				fetches := client.PollFetches(s.Within())
				check.NoError(t, fetches.Err())
				for _, r := range fetches.Records() {
					check.Equal(t, "value", string(r.Value), fmt.Sprint(r.Topic, r.Partition))
					read++
				}
			}
		})
	}
	t.Logf("the proxy has failed %d requests", failed.Load())
}

// This test follows "Protect the backup" in docs/reference/buckets.md.
func TestLockedBucketOutlastsABrokersKeys(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	rclone := harness.Need(t, "rclone", "PATH=$PATH:$(scripts/programs rclone)")
	server := miniotest.Start(t)
	client, err := server.Client()
	check.NoError(t, err)
	check.NoError(t, client.MakeBucket(t.Context(), "locked", minio.MakeBucketOptions{Region: miniotest.Region, ObjectLocking: true}))
	check.NoError(t, client.SetObjectLockConfig(t.Context(), "locked", new(minio.Compliance), new(uint(30)), new(minio.Days)))
	locked := server.Config("")
	locked.URL = "s3://locked/prod"
	old := startOn(t, server.Endpoint, "", "klamm.remote.url="+locked.URL, withBackup)
	old.fill()
	old.lose(locked)
	intact := time.Now().Truncate(time.Second).Add(2 * time.Second) // A PUT of the killed node may still arrive.
	old.Await("a later time than that of the intact bucket", func() bool { return time.Since(intact) > time.Second })

	store, err := backend.Open(locked)
	check.NoError(t, err)
	objects, err := store.List(t.Context(), objectstore.Query{})
	check.NoError(t, err)
	for _, o := range objects {
		storetest.Put(t, store, o.Key, "overwritten")
		check.NoError(t, store.Delete(t.Context(), o.Key))
	}
	old.offline(1, "remote verify $C --offline", "no recovery point")

	remote := fmt.Sprintf("store,version_at='%s':locked/prod", intact.UTC().Format(time.RFC3339))
	rescue := exec.CommandContext(t.Context(), rclone, "copy", remote, "store:"+miniotest.Bucket+"/rescued")
	rescue.Env = []string{
		"HOME=" + t.TempDir(), "AWS_EC2_METADATA_DISABLED=true", "RCLONE_CONFIG_STORE_TYPE=s3", "RCLONE_CONFIG_STORE_PROVIDER=Minio",
		"RCLONE_CONFIG_STORE_ENDPOINT=" + locked.Endpoint, "RCLONE_CONFIG_STORE_REGION=" + locked.Region,
		"RCLONE_CONFIG_STORE_ACCESS_KEY_ID=" + locked.AccessKeyID, "RCLONE_CONFIG_STORE_SECRET_ACCESS_KEY=" + locked.SecretAccessKey,
	}
	if out, err := rescue.CombinedOutput(); err != nil {
		t.Fatalf("rclone: %v\n%s", err, out)
	}
	s := startOn(t, server.Endpoint, "new", "klamm.remote.source.url="+server.Config("rescued").URL)
	s.offline(0, "remote verify $C --offline --crc")
	s.run(0, "restore $C --yes", "restored 2 topic(s)")
	s.mustBeFilled()
}

func TestSourceHasItsOwnEndpointAndKeys(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	source := miniotest.Start(t)
	old, c := startOn(t, source.Endpoint, "old", withBackup), source.Config("old")
	old.fill()
	old.lose(c)
	const prefix = "klamm.remote.source."
	s := start(t, "klamm.remote.s3.endpoint=http://127.0.0.1:"+harness.FreePort(t), "klamm.remote.s3.region=us-west-2",
		"klamm.remote.s3.access.key.id=other", "klamm.remote.s3.secret.access.key=other",
		prefix+"url="+c.URL, prefix+"s3.endpoint="+c.Endpoint, prefix+"s3.access.key.id="+c.AccessKeyID, prefix+"s3.secret.access.key="+c.SecretAccessKey)
	s.offline(0, "remote status $C --offline", c.URL)
	s.offline(0, "remote verify $C --offline --crc")
	s.run(0, "restore $C --yes", "restored 2 topic(s)")
	s.mustBeFilled()
	shown := s.run(0, "config describe brokers/1") + s.Nodes[0].Log()
	check.Equal(t, "a key is shown", strings.Contains(shown, c.AccessKeyID) || strings.Contains(shown, c.SecretAccessKey), false)
}
