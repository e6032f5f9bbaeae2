package sim

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
)

const (
	deleteDelay = 4 * time.Second

	// These topics are safe, except that retention and DeleteRecords remove their oldest records.
	trimmedByAge, trimmedBySize   = "trimmed-by-age", "trimmed-by-size"
	retentionTime, retentionBytes = 8 * time.Second, 2000
)

func trimmed(topic string) bool { return topic == trimmedByAge || topic == trimmedBySize }

// tiered reports whether a topic may be tiered, at least at times.
func (w *world) tiered(topic string) bool {
	compacted := topic == tableTopic || topic == ledgerTopic && w.mix.backup && w.seed%3 > 0
	return w.mix.tiered && !strings.HasPrefix(topic, "__") && !compacted
}

func (m *mix) addTiering(rng *rand.Rand) {
	m.tiered, m.members, m.shares, m.transactions = true, false, false, *allTransactions || rng.IntN(4) == 0
	m.faults["bucket"], m.faults["freeze"] = rng.IntN(8), rng.IntN(8)
	if m.faults["power cut"] > 0 && !m.synced && !m.combined {
		m.faults["wipe"] = 3
	}
}

func (n *node) bucket() *memstore.Store {
	if n.w.tiers.misconfigured == n {
		return n.w.tiers.wrongBucket
	}
	return n.w.tiers.bucket.Client(fmt.Sprint(n.id))
}

var tierFaults = map[string]func(*world){"bucket": (*world).breakBucket, "freeze": (*world).freeze, "wipe": (*world).wipeVictim}

// breakBucket makes the requests of one broker or of all fail for a time.
func (w *world) breakBucket() {
	brokers := w.brokers()
	if w.rng.IntN(3) > 0 {
		brokers = []*node{w.load.anyBroker()}
	}
	f := []memstore.Faults{{Down: true}, {Hang: 0.1}, {Delay: time.Second}, {LandLate: 0.5}, {LoseResponse: 0.5}}[w.rng.IntN(5)]
	for _, n := range brokers {
		w.tracef("the bucket of node %d has %+v", n.id, f)
		n.bucket().SetFaults(f)
		w.after(w.outage(), fmt.Sprintf("the bucket of node %d works", n.id), func() { n.bucket().SetFaults(memstore.Faults{}) })
	}
}

// freeze stalls a broker beyond its session. It reaches the bucket again before it learns of its successors.
func (w *world) freeze() {
	n, d := w.load.anyBroker(), sessionTimeout+w.outage()
	w.tracef("node %d freezes", n.id)
	w.net.setPaused(n.id, true)
	n.bucket().Hold()
	w.after(d, "", n.bucket().Release)
	w.after(d+w.between(0, time.Second), fmt.Sprintf("node %d goes on", n.id), func() {
		w.net.setPaused(n.id, false)
		w.net.reopen()
	})
}

func (w *world) wipeVictim() {
	if n := w.node(w.mix.victim); !n.dead() {
		n.cutPower()
		n.wipe()
		w.restart(n)
	}
}

// workingBucket has delays, so that no two requests end at one instant.
var workingBucket = memstore.Faults{Delay: 5 * time.Millisecond}

func (s *tiers) heal() { s.bucket.SetFaults(workingBucket) }

func (s *tiers) segmentBytes(topic string) int32 {
	switch {
	case s.fixedSegmentBytes > 0:
		return s.fixedSegmentBytes
	case !s.w.tiered(topic):
		return 4 << 10
	case safeForClients(topic):
		return 2 << 10
	}
	return 400
}

// configure sets the configs of a new topic.
func (s *tiers) configure(topic string, set func(key, value string)) {
	set("remote.storage.enable", fmt.Sprint(!s.w.mix.backup || s.w.rng.IntN(2) == 0))
	if s.w.rng.IntN(2) == 0 {
		set("local.retention.bytes", fmt.Sprint(s.w.rng.IntN(retentionBytes/2)))
	} else {
		set("local.retention.ms", fmt.Sprint(1+s.w.rng.IntN(2000)))
	}
	switch topic {
	case trimmedByAge:
		set("retention.ms", fmt.Sprint(retentionTime.Milliseconds()))
	case trimmedBySize:
		set("retention.bytes", fmt.Sprint(retentionBytes))
	}
}

// startLoad adds the trimmed topics, more records, DeleteRecords, and turning tiering off and on.
func (s *tiers) startLoad() {
	w, l := s.w, &s.w.load
	p := float64(w.rng.IntN(4)) / 100
	s.bucket.SetFaults(memstore.Faults{Delay: w.between(time.Millisecond, 60*time.Millisecond), LoseRequest: p, LoseResponse: p, LandLate: p, Repeat: p})
	w.act(func(a *actor) {
		for _, name := range []string{trimmedByAge, trimmedBySize} {
			for ; !a.ended && !l.stopped && !has(w.check.newestImage(), name); a.sleep(200*time.Millisecond, time.Second) {
				l.create(name, 1)
			}
		}
	})
	w.act(func(a *actor) {
		for ; !a.ended && !l.stopped; a.sleep(5*time.Millisecond, 40*time.Millisecond) {
			t, ok := l.anyPartition(false)
			switch draw := w.rng.IntN(200); {
			case !ok || t.partition.Leader < 0 || safe(t.topic.Name) && !trimmed(t.topic.Name):
			case draw < 3:
				s.deleteRecords(t, w.check.end(key{t.topic.ID, t.partition.ID}))
			case draw < 5 && !safe(t.topic.Name):
				s.setTiering(l.anyBroker(), t, false)
				w.after(w.outage(), "", func() { s.setTiering(l.anyBroker(), t, true) })
			default:
				l.produceTo(t)
			}
		}
	})
}

// deleteRecords deletes the records below a random offset up to end.
func (s *tiers) deleteRecords(t target, end int64) {
	s.deleteRecordsBelow(t, s.w.rng.Int64N(end+1))
}

func (s *tiers) deleteRecordsBelow(t target, offset int64) {
	w, k := s.w, key{t.topic.ID, t.partition.ID}
	w.tracef("delete the records of %s-%d below %d", t.topic.Name, k.partition, offset)
	s.permitDeletion(k, offset)
	w.load.ask(w.node(t.partition.Leader), &kmsg.DeleteRecordsRequest{TimeoutMillis: 3000, Topics: []kmsg.DeleteRecordsRequestTopic{{
		Topic: t.topic.Name, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: k.partition, Offset: offset}},
	}}}, nil)
}

func (s *tiers) setTiering(at *node, t target, on bool) {
	s.w.tracef("set remote.storage.enable=%t for %s", on, t.topic.Name)
	for partition := range int32(maxPartitions) {
		s.permitDeletion(key{t.topic.ID, partition}, math.MaxInt64)
	}
	s.w.load.ask(at, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: t.topic.Name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "remote.storage.enable", Value: new(fmt.Sprint(on))}, {Name: "remote.log.delete.on.disable", Value: new("true")},
		},
	}}}, nil)
}
