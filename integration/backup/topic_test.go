//go:build integration

package backup

import (
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/integration/internal/tiertest"
)

func TestDeletedTopicReturns(t *testing.T) {
	t.Parallel()
	s := start(t, withBackup)
	s.run(0, "topic create orders -p 1 -c max.message.bytes=12345 -c leader.replication.throttled.replicas=0:1")
	s.Produce("orders", "a", "b", "c", "d")
	harness.Ask[*kmsg.DeleteRecordsResponse](s.World, requests.DeleteRecords("orders", 0, 1))
	s.run(0, "group reset-offsets billing --topic orders --to 2 --yes")
	s.awaitPoint()
	s.run(1, "restore $C --topic orders --yes", "never overwrites a topic", "orders")
	s.run(0, "topic delete orders --yes")
	s.awaitPoint()
	s.run(1, "restore $C --topic orders", "billing", "nothing was changed")
	s.run(0, "restore $C --topic orders --yes", "restored 1 topic(s)")
	s.World = s.Nodes[0].World() // the topic has a new ID
	s.Produce("orders", "e")
	check.Equal(t, "records", s.records("orders"), "1:b 2:c 3:d 4:e")
	check.Equal(t, "position", s.position("billing", "orders"), 2)
	check.Equal(t, "throttled", strings.Contains(s.run(0, "config describe topics/orders", "12345"), "throttled"), false)

	s.run(0, "group reset-offsets billing --topic orders --to 4 --yes")
	s.run(0, "restore $C --topic orders --yes", "an earlier run has restored")
	check.Equal(t, "position after a second run", s.position("billing", "orders"), 4)
	s.awaitPoint()
	s.run(0, "restore $C --topic orders --as copy --yes", `an earlier topic "orders"`)
	check.Equal(t, "position in the copy", s.position("billing", "copy"), 4)
}

func TestRefusalNamesTheTimeOfATopicThatWasCreatedAgain(t *testing.T) {
	t.Parallel()
	s := start(t, withBackup)
	s.run(0, "topic create orders -p 1")
	s.Produce("orders", "a")
	s.awaitPoint()
	s.run(0, "topic delete orders --yes")
	s.run(0, "topic create orders -p 1")
	s.awaitPoint()
	_, refusal := clustertest.Expect(t, "", s.args("restore $C --topic orders --yes"), 1, "never overwrites a topic", `an earlier topic "orders"`)
	s.run(0, "restore $C --topic orders --as old --yes "+regexp.MustCompile(`--at [\w:.-]+Z`).FindString(refusal))
	check.Equal(t, "records", s.records("old"), "0:a")
}

func TestCompactedTopicReturnsAsItWas(t *testing.T) {
	t.Parallel()
	s := start(t, withBackup, "log.cleaner.backoff.ms=50")
	s.run(0, "topic create prices -p 1 -c cleanup.policy=compact -c segment.ms=1 -c min.cleanable.dirty.ratio=0")
	set := func(key string, value []byte) {
		check.NoError(t, s.Client.ProduceSync(s.Within(), &kgo.Record{Topic: "prices", Key: []byte(key), Value: value}).FirstErr())
	}
	set("tea", []byte("old-tea"))
	set("jam", []byte("old-jam"))
	_, before := s.awaitPoint()
	set("tea", []byte("wrong"))
	set("jam", nil)
	s.Await("compaction", func() bool {
		set("filler", []byte("x"))
		return !strings.Contains(s.records("prices"), "old")
	})
	s.awaitPoint()
	s.run(0, "restore $C --topic prices --as before --yes --at "+timeOf(before), timeOf(before))
	check.Equal(t, "records", s.records("before"), "0:old-tea 1:old-jam")
	s.run(0, "restore $C --topic prices --as before --at "+timeOf(before), "nothing was changed")
	s.run(1, "restore $C --topic prices --as before --yes --at now", "never overwrites")
	s.run(1, "restore $C --topic prices --as before --yes --at 2200-01-01", "is in the future")
}

func TestTieredTopicOutlivesItsBackup(t *testing.T) {
	t.Parallel()
	old := start(t, withBackup)
	clustertest.CreateTopic(old.World, "events", 1, tiertest.Eager...)
	for _, value := range []string{"a", "b"} {
		old.Produce("events", value)
		tiertest.AwaitRemote(t, old.Client, "events")
	}
	old.run(0, "config set topics/events local.retention.ms=-2")
	old.Produce("events", "c")
	old.awaitPoint()
	old.Nodes[0].Kill()

	// The rate limit keeps a segment borrowed.
	const rate = "remote.log.manager.copy.max.bytes.per.second"
	s := start(t, old.asSource(), rate+"=1")
	s.run(0, "restore $C --yes", "tiered topics need the backup")
	check.Equal(t, "borrowed records", s.records("events"), "0:a 1:b 2:c")
	s.run(0, "remote verify $C --crc", "ok")
	segment := old.bucket.Glob("*/topics/*/0/*.log")[1]
	content := old.bucket.Remove(segment)
	s.run(1, "remote verify $C", segment)
	old.offline(1, "remote verify $C --offline", path.Base(segment), "in events")
	old.bucket.Write(segment, content)

	s.Nodes[0].Stop()
	s.Nodes[0].Configure(rate + "=1000000000")
	s.Nodes[0].Restart()
	s.await("remote status events --json", `"state": "done"`)
	s.Nodes[0].Stop()
	old.bucket.RemoveAll("")
	s.Nodes[0].Restart()
	check.Equal(t, "copied records", s.records("events"), "0:a 1:b 2:c")
	s.run(0, "remote verify $C --crc", "ok")
}

func TestPlanWarnsAndRefuses(t *testing.T) {
	t.Parallel()
	s := start(t, withBackup, "klamm.backup.exclude.topics=cache", "log.retention.ms=-1")
	s.run(0, "topic create orders cache -p 1")
	s.Produce("cache", "a", "b")
	check.NoError(t, s.Client.ProduceSync(s.Within(), &kgo.Record{Topic: "orders", Timestamp: time.Now().AddDate(0, -1, 0)}).FirstErr())
	m := grouptest.Join(s.World, grouptest.Consumer, "billing", "m", "orders")
	grouptest.Settle(1, m)
	m.Commit("orders", 1)
	s.awaitPoint()
	for flags, refusal := range map[string]string{
		"--topic orders --as copy":                        `active members: "billing"`,
		"--topic ordres":                                  `has a topic "ordres"`,
		"--topic __consumer_offsets":                      "internal topic",
		"--topic orders --as a/b":                         "INVALID_TOPIC",
		"--topic orders --as copy --topic-config bogus=1": "bogus",
		"--at 2020-01-01":                                 "its oldest is of",
		"--at 2200-01-01":                                 "is in the future",
		"--store other":                                   "(this cluster)",
	} {
		s.run(1, "restore $C --yes "+flags, refusal)
	}
	s.run(2, "restore $C --yes --topic=", "--topic is empty")
	s.run(0, "restore $C --yes --topic orders --as copy --skip-group billing")
	check.Equal(t, "skipped position", s.position("billing", "copy"), -1)

	other := start(t, s.asSource())
	other.run(0, "restore $C --dry-run", "the source's default retention.ms=-1 becomes a topic config", "matched them: cache", "safe until")
	other.run(0, "restore $C --dry-run --topic-config retention.ms=604800000", "orders: retention.ms=604800000 can delete")
	plan := clustertest.Decode[admin.RestorePlan](t, other.args("restore $C --yes --json --topic-config retention.ms=-1")...)
	check.Equal(t, "warnings", len(plan.Warnings), 1)
	other.Produce("cache", "c")
	check.Equal(t, "the excluded topic", other.records("cache"), "2:c")

	site{World: harness.Start(t).World()}.run(1, "restore --yes "+s.flagsFor(s.bucket), "broker 1 reports no bucket")
}

func TestLeadersErrorsAreShown(t *testing.T) {
	t.Parallel()
	nodelog.Expect(t, "cannot restore the partition")
	old, s := start(t, withBackup), start(t)
	clustertest.CreateTopic(old.World, "orders", 1)
	old.Produce("orders", "a")
	old.awaitPoint()
	// Only the command knows the source.
	s.Await("the leader's error", func() bool {
		_, stderr, ok := harness.Run(t, s.args("restore --yes --timeout 1s "+old.flagsFor(old.bucket))...)
		return !ok && strings.Contains(stderr, "check klamm.remote.source.url on broker 1")
	})
	s.await("remote status", "loading, 0 partition(s) loaded")
	status, _, _ := harness.Run(t, s.args("remote status --json")...)
	check.Equal(t, "a warning about the new restore", strings.Contains(status, "restore_unfinished"), false)
	old.Produce("orders", "later")
	old.awaitPoint()
	s.Nodes[0].Stop()
	s.Nodes[0].Configure(old.asSource())
	s.Nodes[0].Restart()
	s.run(0, "restore $C --yes", "an earlier run has chosen this point")
	check.Equal(t, "records", s.records("orders"), "0:a")
}

func TestOwnBackupNeedsNoSource(t *testing.T) {
	t.Parallel()
	s := start(t, withBackup, "klamm.remote.source.url=file://"+filepath.Join(t.TempDir(), "gone"))
	clustertest.CreateTopic(s.World, "orders", 1)
	b, _ := s.awaitPoint()
	s.run(1, "restore $C --topic orders --as copy --yes", "list klamm.remote.source.url", "--store")
	s.run(0, "restore $C --topic orders --as copy --yes --store "+b.ID.String(), "restored 1 topic(s)")
	s.offline(0, "remote verify $C --store "+b.ID.String())
}

func TestFinishedRestoreNamesLackingSettings(t *testing.T) {
	t.Parallel()
	old := start(t, withBackup)
	clustertest.CreateTopic(old.World, "orders", 1)
	old.run(0, "quota set users/carol producer_byte_rate=111111")
	old.awaitPoint()
	s := start(t, old.asSource())
	s.run(0, "restore $C --topic orders --yes")
	s.run(0, "restore $C --yes", "lacks 1 of the backup's quotas", "nothing was changed")
	check.Equal(t, "the quota was added", strings.Contains(s.run(0, "quota list"), "carol"), false)
}
