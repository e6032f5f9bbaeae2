package sim

import (
	"bytes"
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire/nodetime"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// The faults that give one node a wrong belief: about the time, a config, or its own logs.

const (
	// pairRetention outlasts every run, and clockJump is far beyond it.
	pairRetention = time.Hour
	clockJump     = 8 * 24 * time.Hour
	// retentionCheck is the time between two passes of retention.
	retentionCheck = 2003 * time.Millisecond
)

// now is the node's wall clock, as its logs and its retention see it.
func (n *node) now() time.Time { return time.Now().Add(time.Duration(n.skew.Load())) }

// withOwnClock makes ApiVersions report the node's wall clock.
func (n *node) withOwnClock(versions server.API) server.API {
	handle := versions.Handle
	versions.Handle = func(ctx context.Context, req *server.Request) server.Answer {
		answer := handle(ctx, req)
		if reading := nodetime.Of(answer.Response); reading != nil {
			reading.TimeMs = n.now().UnixMilli()
			reading.Tag(answer.Response.(*kmsg.ApiVersionsResponse))
		}
		return answer
	}
	return versions
}

// jumpClock sets a node's clock ahead or back. No two clocks are ahead, because that could be a majority.
func (r *pairRun) jumpClock(n *node) {
	jump := clockJump
	for _, other := range r.nodes {
		if other.skew.Load() > 0 {
			jump = -clockJump
		}
	}
	if r.rng.IntN(4) == 0 {
		jump = -clockJump
	}
	r.tracef("the clock of node %d jumps by %v", n.id, jump)
	n.skew.Store(int64(jump))
	r.wait(2 * retentionCheck)
}

// delayConfig lets the topic's retention run out on a node that does not learn that it was raised in time.
func (r *pairRun) delayConfig(n *node) {
	const margin = 5 * time.Second
	spare := r.startSpare()
	r.setRetention(spare, time.Since(r.began)+margin)
	r.wait(time.Second)
	if r.rng.IntN(2) == 0 {
		r.net.setCut([][2]protocol.NodeID{{n.id, 1}, {1, n.id}}, true)
	} else {
		r.net.setPaused(n.id, true)
	}
	r.setRetention(spare, pairRetention)
	r.wait(time.Since(r.began) + margin + retentionCheck)
}

func (r *pairRun) setRetention(at *node, d time.Duration) {
	value := fmt.Sprint(d.Milliseconds())
	r.tracef("set retention.ms=%s", value)
	r.load.ask(at, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: r.topic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: &value}},
	}}}, nil)
	r.until("the retention is set", func() bool {
		return topicValues(r.check.newestImage(), r.topic).RetentionMs == d.Milliseconds()
	})
}

var (
	digit = regexp.MustCompile(`[0-9]`)
	// offsetDigits end the lines of a checkpoint's entries.
	offsetDigits = regexp.MustCompile(` [0-9]+\n`)
)

// changeDigit changes a digit in one of a stopped node's checkpoint files, mostly in an offset.
// It returns the last field of the changed line, which is the offset of an entry.
func (n *node) changeDigit(tp protocol.TopicPartition) (offset string) {
	rng := n.w.rng
	var paths []string
	for _, name := range []string{
		"log-start-offset-checkpoint", "log-start-offset-checkpoint", "recovery-point-offset-checkpoint", "replication-offset-checkpoint",
		"cleaner-offset-checkpoint", "klamm.log-starts", "klamm.cleaner-offsets", filepath.Join(tp.String(), "leader-epoch-checkpoint"),
	} {
		if info, err := n.fs.Stat(filepath.Join(root, name)); err == nil && info.Size > 0 {
			paths = append(paths, filepath.Join(root, name))
		}
	}
	if len(paths) == 0 {
		return ""
	}
	path := paths[rng.IntN(len(paths))]
	data, err := vfs.ReadFile(n.fs, path)
	n.must(err)
	from, to := 0, len(data)
	if offsets := offsetDigits.FindAllIndex(data, -1); len(offsets) > 0 && rng.IntN(4) > 0 {
		chosen := offsets[rng.IntN(len(offsets))]
		from, to = chosen[0], chosen[1]
	}
	digits := digit.FindAllIndex(data[from:to], -1)
	at := from + digits[rng.IntN(len(digits))][0]
	changed := '0' + (data[at]-'0'+1+byte(rng.IntN(9)))%10
	n.w.tracef("on node %d, byte %d of %s, %q, becomes %c", n.id, at, path, data, changed)
	n.write(path, n.fs.OpenWrite, []byte{changed}, at)
	data[at] = changed
	start := bytes.LastIndexByte(data[:at], '\n') + 1
	line, _, _ := bytes.Cut(data[start:], []byte("\n"))
	return string(line[bytes.LastIndexByte(line, ' ')+1:])
}

// deleteFirstRecords gives the log a start offset that only the checkpoints know.
func (r *pairRun) deleteFirstRecords() {
	r.deletedTo = 10 + r.rng.Int64N(4)
	r.load.ask(r.leading(), &kmsg.DeleteRecordsRequest{TimeoutMillis: 3000, Topics: []kmsg.DeleteRecordsRequestTopic{{
		Topic: r.topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: r.deletedTo}},
	}}}, nil)
	r.wait(2 * fetchWait)
}

// belief says whether a broker takes itself for the leader, and whether its clock or its retention is wrong.
type belief struct{ leads, isWrong bool }

// checkStarts is invariant 1 for the beginning of the log: no replica takes an offset for decided
// below which records are neither deleted nor expired. The exception is a leader that frees its volume
// by a wrong clock or config.
func (r *pairRun) checkStarts() {
	t, _ := r.partition()
	for _, n := range r.brokers() {
		log := r.check.log(n.id, t, 0)
		if log == nil {
			delete(r.atLastCheck, n.id)
			continue
		}
		start, pending := log.StartControl().Decided()
		if pending == storage.CompareWithLeaderStart && r.twoCheckpointsName(n, start) && r.leading() != n {
			continue
		}
		replica, ok := n.running().repl.Partition(t.ID, 0)
		now := belief{
			leads:   ok && replica.TierState().Leads,
			isWrong: n.skew.Load() > 0 || log.Config().RetentionMs < pairRetention.Milliseconds(),
		}
		// Between two checks, a leader can raise its start, step down and learn the new config.
		before := r.atLastCheck[n.id]
		r.atLastCheck[n.id] = now
		if (now.leads || before.leads) && (now.isWrong || before.isWrong) && log.Dir().SpaceStatus().Short {
			r.deletedTo = max(r.deletedTo, start)
		}
		if start > r.deletedTo {
			r.failf("invariant 1: node %d lets the log start at offset %d, but only the records below %d are deleted", n.id, start, r.deletedTo)
		}
	}
}

// twoCheckpointsName reports whether two changed digits have put the same wrong offset into a node's checkpoints.
// The directory then looks as if Kafka had used it, and only the comparison with the leader corrects its start.
func (r *pairRun) twoCheckpointsName(n *node, offset int64) bool {
	wrong := fmt.Sprint(offset)
	return slices.Equal(r.changedOffsets[n.id], []string{wrong, wrong})
}
