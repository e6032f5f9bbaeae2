//go:build integration

package backup

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/integration/internal/remotetest"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/remote/point"
)

// site is a cluster with a bucket.
type site struct {
	*harness.World
	bucket *remotetest.Bucket
	login  []string // flags of every command
}

const withBackup = "klamm.backup.interval.ms=200"

func settings(bucket *remotetest.Bucket, more ...string) []string {
	few := grouptest.Settings("offsets.topic.num.partitions=2", "transaction.state.log.num.partitions=1", "share.coordinator.state.topic.num.partitions=1")
	return slices.Concat(bucket.Settings(), few, more)
}

// start starts one node with a new bucket.
func start(t *testing.T, more ...string) site {
	bucket := remotetest.New(t)
	return site{World: harness.Start(t, settings(bucket, more...)...).World(), bucket: bucket}
}

func (s site) asSource() string { return "klamm.remote.source.url=" + s.bucket.Config.URL }

// flagsFor lets a command read a bucket that the node's configuration names.
func (s site) flagsFor(bucket *remotetest.Bucket) string {
	if bucket.Dir != "" {
		return "--remote-dir " + bucket.Dir
	}
	return "-c " + s.Nodes[0].Config()
}

// words splits a command, in which $C names the configuration.
func (s site) words(command string) []string {
	return strings.Fields(strings.ReplaceAll(command, "$C", "-c "+s.Nodes[0].Config()))
}

func (s site) args(command string) []string {
	return slices.Concat(s.words(command), s.login, []string{"-b", s.Nodes[0].Address})
}

// run expects an exit code and parts of the output.
func (s site) run(code int, command string, parts ...string) string {
	s.T.Helper()
	out, _ := clustertest.Expect(s.T, "", s.args(command), code, parts...)
	return out
}

// offline is run without the cluster's address.
func (s site) offline(code int, command string, parts ...string) {
	s.T.Helper()
	clustertest.Expect(s.T, "", s.words(command), code, parts...)
}

func (s site) await(command, part string) {
	s.T.Helper()
	s.Await(part+" from klamm "+command, func() bool {
		out, _, _ := harness.Run(s.T, s.args(command)...)
		return strings.Contains(out, part)
	})
}

// awaitPoint returns an atomic point that has everything that is committed now.
func (s site) awaitPoint() (b point.Backup, p *point.Point) {
	s.T.Helper()
	now := time.Now()
	s.Await("a recovery point", func() bool {
		stores, err := admin.BackupStores(s.Within(), s.bucket.Config, "")
		check.NoError(s.T, err)
		for _, store := range stores {
			if id := store.Points[0]; id.Atomic && id.Time().After(now) {
				b = store.Backup
				p, err = b.Read(s.Within(), id)
			}
		}
		return p != nil && err == nil
	})
	return b, p
}

func timeOf(p *point.Point) string { return grammar.FormatTime(p.ID.TimeMs) }

// records returns a topic's first partition as OFFSET:VALUE. It must end with a record.
func (s site) records(topic string, opts ...kgo.Opt) string {
	s.T.Helper()
	client := s.NewClient(append(opts, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))...)
	defer client.Close()
	var all []string
	for next, end := int64(0), s.Ends(topic)[0]; next < end; {
		fetches := client.PollFetches(s.Within())
		check.NoError(s.T, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { next, all = r.Offset+1, append(all, fmt.Sprintf("%d:%s", r.Offset, r.Value)) })
	}
	return strings.Join(all, " ")
}

func (s site) position(group, topic string) int64 {
	s.T.Helper()
	return clustertest.CommittedOffsets(s.World, group, topic, 1)[0]
}

// share makes a new share group acknowledge a topic's first records.
func (s site) share(group, topic string, types ...grouptest.AcknowledgeType) {
	s.T.Helper()
	grouptest.Configure(s.World, group, "share.auto.offset.reset", "earliest")
	m := grouptest.Join(s.World, grouptest.Share, group, "first", topic)
	grouptest.Settle(1, m)
	m.Acquire(topic)
	m.Acknowledge(topic, 0, types...)
	m.Leave()
}

// firstShared returns the first offset that a new member of a share group gets.
func (s site) firstShared(group, topic string) int64 {
	s.T.Helper()
	m := grouptest.Join(s.World, grouptest.Share, group, "second", topic)
	grouptest.Settle(1, m)
	return slices.Min(slices.Collect(maps.Keys(m.Acquire(topic))))
}
