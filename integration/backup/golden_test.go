//go:build integration

package backup

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/remotetest"
)

// The golden buckets never change. This command has written them:
//
//	KLAMM=$(scripts/released cd980a53)/bin/klamm go test -tags integration ./integration/backup -run TestWriteGoldenBuckets -golden testdata/cd980a53
var golden = flag.String("golden", "", "write the golden buckets to this directory")

// The cluster of the bucket "first" had the topics below. That of "second" has restored them, and has
// written more. Its last transactions begin in borrowed segments, and end after them.
var goldenRecords = map[string]map[string]string{
	"first": {
		"committed": "3:b 4:b 5:b 7:end",
		"aborted":   "0:a 1:a 7:end",
		"plain":     "3:b 4:b 5:b 7:end",
	},
	"second": {
		"committed": "3:b 4:b 5:b 7:end 8:c 9:c 11:end",
		"aborted":   "0:a 1:a 7:end 8:c 9:c 11:end",
		"plain":     "3:b 4:b 5:b 7:end 8:c 9:c 11:end",
	},
}

const goldenDir = "testdata/cd980a53/"

// goldenSite returns a lost cluster, whose bucket is a copy of a golden one.
func goldenSite(t *testing.T, name string) site {
	bucket := remotetest.New(t)
	bucket.Upload(goldenDir + name)
	return site{bucket: bucket}
}

// transact writes a value several times in one transaction. Two such batches fill a segment.
func (s site) transact(client *kgo.Client, topic, value string, count int, end kgo.TransactionEndTry) {
	s.T.Helper()
	check.NoError(s.T, client.BeginTransaction())
	for range count {
		check.NoError(s.T, client.ProduceSync(s.Within(), &kgo.Record{Topic: topic, Key: make([]byte, 300), Value: []byte(value)}).FirstErr())
	}
	check.NoError(s.T, client.EndTransaction(s.Within(), end))
}

// committed returns what a read_committed consumer gets of a topic, which must end with a record.
func (s site) committed(topic string) string {
	s.T.Helper()
	return s.records(topic, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
}

func TestWriteGoldenBuckets(t *testing.T) {
	if *golden == "" {
		t.Skip("-golden names no directory")
	}
	const interval = "config set brokers klamm.backup.interval.ms=1000"
	topics := []string{"committed", "aborted", "plain"}
	save := func(s site, name string) {
		s.run(0, interval)
		s.awaitPoint()
		s.awaitPoint()
		for topic, want := range goldenRecords[name] {
			check.Equal(t, topic, s.committed(topic), want)
		}
		s.Nodes[0].Stop()
		check.NoError(t, os.CopyFS(*golden+"/"+name, os.DirFS(s.bucket.Download())))
	}
	producer := func(s site, topic string) *kgo.Client {
		return s.NewClient(kgo.TransactionalID(topic), kgo.ProducerBatchCompression(kgo.NoCompression()))
	}

	first := start(t)
	for _, topic := range topics {
		clustertest.CreateTopic(first.World, topic, 1, "retention.ms=-1", "internal.segment.bytes=1024", fmt.Sprint("remote.storage.enable=", topic != "plain"))
	}
	for _, topic := range topics {
		client := producer(first, topic)
		first.transact(client, topic, "a", 2, topic == "aborted")
		first.transact(client, topic, "b", 3, topic != "aborted")
		first.Await("the marker", func() bool { return first.Ends(topic)[0] == 7 })
		first.Produce(topic, "end")
	}
	first.run(0, "group reset-offsets readers --topic plain --to 4 --yes")
	first.Await("the uploads", func() bool { return len(first.bucket.Glob("*/topics/*/0/*.meta")) == 4 })
	save(first, "first")

	second := start(t, first.asSource())
	second.run(0, "restore $C --yes")
	for _, topic := range topics {
		second.transact(producer(second, topic), topic, "c", 2, kgo.TryCommit)
		second.Await("the marker", func() bool { return second.Ends(topic)[0] == 11 })
		second.Produce(topic, "end")
	}
	second.Await("the end of the restores", func() bool {
		return strings.Count(second.run(0, "remote status --json"), `"state": "done"`) == len(topics)
	})
	save(second, "second")
}

func TestBucketsOfAnEarlierReleaseAreRestored(t *testing.T) {
	t.Parallel()
	for name, records := range goldenRecords {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			old := goldenSite(t, name)
			s := start(t, old.asSource())
			s.offline(0, "remote verify --offline --crc "+s.flagsFor(old.bucket), "0 broken")
			s.run(0, "restore $C --yes", "restored 3 topic(s)", "tiered topics need the backup")
			check.Equal(t, "the group's position", s.position("readers", "plain"), 4)
			for topic, want := range records {
				check.Equal(t, topic, s.committed(topic), want)
				out := s.run(0, "restore $C --yes --skip-groups --topic-config remote.storage.enable=false --topic "+topic+" --as local-"+topic)
				check.Equal(t, "the hint about tiered topics", strings.Contains(out, "need the backup"), false)
				check.Equal(t, topic+" without tiering", s.committed("local-"+topic), want)
			}
		})
	}
}

func TestADamagedBackupGivesBackWhatItHas(t *testing.T) {
	t.Parallel()
	old := goldenSite(t, "first")
	for _, segment := range old.bucket.Glob("*/topics/*/0/00000000000000000000.*.log") {
		old.bucket.Remove(segment)
	}
	s := start(t, old.asSource())
	s.run(1, "restore $C --yes", "--accept-missing", "--skip-topic aborted --skip-topic committed")
	s.run(2, "restore $C --yes --at 1h --at 2h", "--at", "takes one value")
	s.run(2, "restore $C --yes --topic aborted --topic committed --as copy", "--as takes a single --topic")
	s.run(0, "restore $C --yes --skip-topic aborted --skip-topic committed", "restored 1 topic(s)")

	const damaged = "restore $C --yes --topic aborted --topic committed --accept-missing"
	s.run(0, damaged+" --dry-run --json", `"firstOffset": 0`, `"lastOffset": 2`, `"missingOffsets": 3`)
	s.run(0, damaged, "restored 2 topic(s)", "offsets 0 to 2 of aborted-0", "offsets 0 to 2 of committed-0")
	s.Nodes[0].Kill()
	s.Nodes[0].Restart()
	check.Equal(t, "committed", s.committed("committed"), "3:b 4:b 5:b 7:end")
	check.Equal(t, "aborted", s.committed("aborted"), "7:end")
	s.run(0, "cluster health --wait 20s")
}

func TestAPointNamesTheStoreThatItNeeds(t *testing.T) {
	t.Parallel()
	old := goldenSite(t, "first")
	lender := old.bucket.StoreID()

	// Damage keeps a segment borrowed.
	for _, segment := range old.bucket.Glob("*/topics/*/0/00000000000000000003.*.log") {
		old.bucket.Write(segment, make([]byte, len(old.bucket.Read(segment))))
	}
	s := start(t, old.asSource(), withBackup)
	s.run(0, "restore $C --yes --topic committed --skip-groups --store="+lender) // The cluster may have a point of its own by now.
	s.awaitPoint()
	s.await("remote status $C", "NEED STORE")
	s.await("remote status $C --json", `"needs": "`+lender+`"`)
	s.Nodes[0].Kill()

	next := start(t, s.asSource())
	next.run(1, "restore $C --yes", "copy the folder "+lender)
	own := s.bucket.StoreID()
	s.bucket.Upload(goldenDir + "first")
	next.run(0, "restore $C --yes --store="+own)
	check.Equal(t, "the records", next.committed("committed"), goldenRecords["first"]["committed"])
}
