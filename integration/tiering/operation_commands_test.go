//go:build integration

package tiering

import (
	"encoding/json"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/remotetest"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/protocol"
)

// opShell runs commands against a cluster.
type opShell struct {
	*harness.World
	flags []string
}

func opSettings(bucket *remotetest.Bucket, more ...string) []string {
	return slices.Concat(more, bucket.Settings(), []string{"klamm.remote.delete.delay.ms=1000", "klamm.metrics.listener=127.0.0.1:0"})
}

func (s opShell) try(command string) (string, bool) {
	stdout, stderr, ok := harness.Run(s.T, slices.Concat(strings.Fields(command), s.flags, []string{"-b", s.Nodes[0].Address})...)
	return stdout + stderr, ok
}

func (s opShell) run(succeeds bool, command string, parts ...string) string {
	s.T.Helper()
	out, ok := s.try(command)
	if ok != succeeds {
		s.T.Fatalf("klamm %s: success is %t, want %t:\n%s", command, ok, succeeds, out)
	}
	check.Contains(s.T, out, parts...)
	return out
}

func (s opShell) await(command, part string) (out string) {
	s.T.Helper()
	s.Await(part+" from klamm "+command, func() bool {
		out, _ = s.try(command)
		return strings.Contains(out, part)
	})
	return out
}

// tier creates the topic events, with a remote segment for each value.
func (s opShell) tier(values ...string) admin.RemotePartition {
	s.T.Helper()
	s.run(true, fmt.Sprint("topic create events -p 1 -c remote.storage.enable=true -c local.retention.ms=1 -r ", len(s.Nodes)))
	var status admin.RemoteStatus
	for i, value := range values {
		s.Produce("events", value)
		check.NoError(s.T, json.Unmarshal([]byte(s.await("remote status --json", fmt.Sprintf(`"localStartOffset": %d,`, i+1))), &status))
	}
	return status.Partitions[0]
}

func TestCommandsShowBothTiers(t *testing.T) {
	t.Parallel()
	bucket := remotetest.New(t)
	s := opShell{World: harness.NewWorld(t, harness.StartCluster(t, 2, opSettings(bucket)...))}
	p := s.tier("first", "second")
	segments := bucket.Glob(segmentKeys)
	check.Equal(t, "remote bytes", p.RemoteBytes, int64(len(bucket.Read(segments[0]))+len(bucket.Read(segments[1]))))
	size := grammar.FormatSize(p.RemoteBytes)
	s.run(true, "remote status events", "on brokers 1,2", " 0-1 ", size)
	s.run(true, "topic list --sizes", "REMOTE", size+"\n")
	s.run(true, "topic describe events", "REMOTE", size+"\n")
	s.run(true, "topic create plain")
	s.run(false, "remote status plain", "is not tiered")
	s.run(true, "replicas verify events", "equal: empty at offset 2")
	check.Contains(t, harness.MustRun(t, "log", "dump", filepath.Join(bucket.Download(), path.Dir(segments[1]))), "Log starting offset: 1\n")
	metrics, _ := s.Node(p.Leader).Metrics()
	check.Equal(t, "size metric", metrics[`kafka_server_brokertopicmetrics_remotelogsizebytes{topic="events"}`], float64(p.RemoteBytes))

	address := "localhost:" + harness.FreePort(t)
	harness.StartProcess(t, "console", []string{harness.Binary(t), "console", "--listen", address, "-b", s.Nodes[0].Address}, func(string) {})
	for route, parts := range map[string][]string{"/topics": {"Remote", size}, "/topic?name=events": {"Remote", size}, "/search?name=events": {">first<", ">second<"}} {
		s.Await(route, func() bool {
			status, page := clustertest.Get("http://" + address + route)
			if status > 0 {
				check.Contains(t, page, parts...)
			}
			return status > 0
		})
	}
}

func TestVerifyNamesEachFault(t *testing.T) {
	t.Parallel()
	bucket := remotetest.New(t)
	n := harness.Start(t, opSettings(bucket)...)
	s, verify := opShell{World: n.World()}, "remote verify -c "+n.Config()
	s.tier("a", "b", "c")
	s.run(true, verify+" --crc", "ok")
	s.run(false, "remote verify --remote-dir "+t.TempDir(), "lacks this cluster's identity object")
	logs, metas := bucket.Glob(segmentKeys), bucket.Glob("*/topics/*/0/*.meta")
	bucket.FlipBit(logs[0], 30)
	bucket.FlipBit(metas[0], -1)
	s.run(true, verify)
	s.run(false, verify+" --crc", "2 fault(s)", path.Base(logs[0]), path.Base(metas[0]))
	bucket.Write(logs[1], bucket.Read(logs[1])[:5])
	bucket.Remove(metas[1])
	s.run(false, verify, "2 fault(s)", "offsets 1 to 1", "5 bytes", path.Base(metas[1])+": the object does not exist")

	s.Await("the damaged object in health", func() bool {
		s.run(false, "topic consume events --exit-at-end --timeout 300ms")
		out, healthy := s.try("cluster health")
		return !healthy && strings.Contains(out, path.Base(logs[0]))
	})
	s.run(true, "topic delete-records events --before 2 --yes")
	s.run(true, verify+" --crc")
	s.run(true, "cluster health")

	n.Stop()
	bucket.RemoveAll(path.Dir(logs[0]) + "/")
	n.Restart()
	s.await(verify, "offsets 2 to 2: they are neither on broker 1")
}

func TestReleaseRemovesOnlyAnUnknownTopic(t *testing.T) {
	t.Parallel()
	bucket := remotetest.New(t)
	n := harness.Start(t, opSettings(bucket)...)
	s, release, id := opShell{World: n.World()}, "remote release -c "+n.Config()+" ", protocol.UUID{1}.String()
	p := s.tier("kept")
	s.run(false, release+p.TopicID+" --yes", `topic "events" exists`)
	s.run(false, release+id+" --yes", "has no objects")
	s.run(false, release+"events", "is not a topic ID")
	n.Stop()
	for _, o := range bucket.List(bucket.StoreID() + "/topics/" + p.TopicID + "/") {
		bucket.Write(strings.Replace(o.Key, p.TopicID, id, 1), bucket.Read(o.Key))
	}
	n.Restart()
	s.await("cluster health", "klamm backup release "+id)
	s.run(false, release+id, "events", "nothing was changed")
	s.run(true, release+id+" --dry-run")
	check.Equal(t, "marks without consent", len(bucket.Glob("*/deleted/*")), 0)
	s.run(true, release+id+" --yes", "released")
	s.await(release+id+" --dry-run", "has no objects")
	s.run(true, "remote status --json", `"problems": []`)
	s.run(true, "topic consume events --exit-at-end", "kept")
}

func TestRemoteCommandsRespectACLs(t *testing.T) {
	t.Parallel()
	security := harness.NewSecurity(t, "SASL_PLAINTEXT", "PLAIN")
	n := security.Start(opSettings(remotetest.New(t), "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:node;User:admin")...)
	w := n.World(security.Options("admin")...)
	as := func(user string) opShell {
		return opShell{w, []string{"--command-config", security.CommandConfig(user, harness.Password(user))}}
	}
	p, alice := as("admin").tier("a"), as("alice")
	alice.run(false, "remote status", "CLUSTER_AUTHORIZATION_FAILED")
	as("admin").run(true, "acl add User:alice describe cluster")
	if out := alice.await("remote status --json", `"hiddenTopics": 1`); strings.Contains(out, "events") || strings.Contains(out, p.TopicID) {
		t.Errorf("the status shows a hidden topic:\n%s", out)
	}
	alice.run(false, "remote verify -c "+n.Config(), "may not describe: 1")
	alice.run(false, "remote release --yes -c "+n.Config()+" "+p.TopicID, "may exist")
}
