//go:build integration

package nemesis

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

var _ = register(scenario{
	number: 17, name: "log-sync-fails",
	settings: []string{"log.dirs=$NODE/data,$NODE/data2"}, configs: map[string]string{"flush.messages": "1"},
	does: "fsync fails in one of a broker's two log directories; that one goes offline, and the other keeps serving",
	run: func(w *world) {
		for w.next(time.Second) {
			victim := w.leader(w.anyPartition())
			var files []string
			var failed [partitions]bool
			for p := range int32(partitions) {
				segments := w.Node(victim).Segments(topic, p)
				if failed[p] = strings.Contains(segments[0], "/data2/"); failed[p] {
					files = append(files, segments...)
				}
			}
			if len(files) == 0 || len(files) == partitions {
				w.T.Fatalf("the replicas of broker %d are all in one directory", victim)
			}
			w.fault("fsync fails in the second directory of %d", victim)
			trace := w.BreakSyncs(w.Node(victim), "error=EIO", files...)
			w.goesOn()
			w.Await("exactly the replicas in the failed directory to be offline", func() bool {
				return !slices.ContainsFunc(w.partitionsAt(victim), func(p kmsg.MetadataResponseTopicPartition) bool {
					off := failed[p.Partition]
					return slices.Contains(p.OfflineReplicas, victim) != off || slices.Contains(p.ISR, victim) == off || off && p.Leader == victim
				})
			})
			w.goesOn()
			for p := range int32(partitions) {
				if data, code := w.fetchAt(victim, p, 0); (len(data) == 0) != failed[p] {
					w.T.Errorf("partition %d, failed %t: broker %d serves %d bytes, %v", p, failed[p], victim, len(data), code)
				}
			}
			w.stop(victim)
			for _, file := range files {
				if strings.Count(trace(), file) > 1 {
					w.T.Errorf("the failed sync of %s was retried:\n%s", file, trace())
				}
			}
			w.start(victim)
			w.awaitWhole()
		}
	},
})

var _ = register(scenario{
	number: 19, name: "disk-full", atLeast: 15 * time.Second,
	does: "a broker's disk fills up, nearly or to the last byte; its leaders move, and it returns when there is space",
	run: func(w *world) {
		victim := w.leader(w.anyPartition())
		w.stop(victim)
		w.Node(victim).MountVolume(100 << 20)
		w.start(victim)
		for round := 0; w.next(time.Second) || round < 2; round++ {
			w.awaitPreferredLeaders()
			leave := []int64{0, 2 << 20}[round%2]
			w.fault("the disk of %d has %d bytes left", victim, leave)
			free := w.Node(victim).Fill(leave)
			w.awaitNewLeader(victim)
			w.goesOn()
			if w.electPreferred(victim - 1) {
				w.T.Errorf("broker %d leads again while its disk is full", victim)
			}
			w.servesOnlyValidBatches(victim)
			w.fault("the disk of %d has space", victim)
			free()
			w.servesOnlyValidBatches(victim)
			w.awaitWhole()
		}
		w.awaitPreferredLeaders()
	},
})

var _ = register(scenario{
	number: 20, name: "bit-flips",
	settings: []string{"klamm.scrub.interval.ms=1000", "klamm.fetch.verification=all"},
	configs:  map[string]string{"segment.ms": "3000", "index.interval.bytes": "200"},
	does:     "bits flip in a closed segment, the active one and the indexes of one replica; none is served, and all heal",
	run: func(w *world) {
		faults := []func(victim, p int32){w.flipWhileLeading, w.flipSyncedTail, w.flipUnsyncedTail, w.flipIndexes}
		for round := 0; w.next(time.Second) || round < len(faults); round++ {
			p := w.anyPartition()
			w.awaitPreferredLeaders()
			victim := p%3 + 1
			w.Await("closed segments", func() bool { return len(w.Node(victim).Segments(topic, p)) > 2 })
			faults[round%len(faults)](victim, p)
			w.goesOn()
			w.awaitWhole()
		}
	},
})

func (w *world) flipWhileLeading(victim, p int32) {
	path := w.Node(victim).Segments(topic, p)[0]
	// The first batch's epoch has no predecessor to contradict, so its repair needs no handover.
	position := batch.HeaderSize + w.rand.Int64N(int64(len(w.content(path))/2))
	restored := w.flip(victim, path, position)
	w.servesOnlyValidBatches(victim)
	w.Await("another leader", func() bool { return w.leader(p) != victim })
	w.Await("the segment to be repaired", func() bool {
		if w.electPreferred(p) && !restored() {
			w.T.Fatalf("broker %d was elected for partition %d before its repair", victim, p)
		}
		return restored()
	})
}

func (w *world) flipSyncedTail(victim, p int32) {
	w.stop(victim)
	restored := w.flip(victim, w.lastSegment(victim, p), -2)
	w.start(victim)
	w.servesOnlyValidBatches(victim)
	w.Await("the last batch to be repaired", restored)
}

func (w *world) flipUnsyncedTail(victim, p int32) {
	w.kill(victim)
	before := len(w.Node(victim).Log())
	w.flip(victim, w.lastSegment(victim, p), -2)
	w.start(victim)
	if !strings.Contains(w.Node(victim).Log()[before:], "log is damaged") {
		w.T.Errorf("broker %d did not take the changed last batch of partition %d for damage", victim, p)
	}
	w.servesOnlyValidBatches(victim)
}

func (w *world) flipIndexes(victim, p int32) {
	w.stop(victim)
	base := strings.TrimSuffix(w.Node(victim).Segments(topic, p)[0], ".log")
	offsets, times := w.flip(victim, base+".index", -1), w.flip(victim, base+".timeindex", 5)
	w.start(victim)
	w.servesOnlyValidBatches(victim)
	w.Await("the indexes to be rebuilt", func() bool { return offsets() && times() })
}

// flip flips a bit. Restored reports whether the file has its old bytes again.
func (w *world) flip(id int32, path string, position int64) (restored func() bool) {
	w.T.Helper()
	w.fault("flip a bit of byte %d in %s", position, path)
	before := w.content(path)
	w.Node(id).FlipBit(path, position)
	return func() bool { return bytes.HasPrefix(w.content(path), before) }
}

// content returns nil for a file that is missing.
func (w *world) content(path string) []byte {
	data, err := os.ReadFile(path)
	if err != nil && !os.IsNotExist(err) {
		w.T.Fatal(err)
	}
	return data
}

// lastSegment returns the last one that is not empty.
func (w *world) lastSegment(id, p int32) string {
	paths := slices.DeleteFunc(w.Node(id).Segments(topic, p), func(path string) bool { return len(w.content(path)) == 0 })
	return paths[len(paths)-1]
}

// fetchAt reads one broker's replica.
func (w *world) fetchAt(id, partition int32, offset int64) ([]byte, protocol.Error) {
	w.T.Helper()
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, offset, 1<<20
	topicID := harness.AskAt[*kmsg.MetadataResponse](w.World, id, harness.MetadataRequest(topic)).Topics[0].TopicID
	req := kmsg.NewPtrFetchRequest()
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, TopicID: topicID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	got := harness.AskAt[*kmsg.FetchResponse](w.World, id, req).Topics[0].Partitions[0]
	return got.RecordBatches, protocol.Error(got.ErrorCode)
}

// servesOnlyValidBatches reads each replica of a broker up to its end or a retriable error.
func (w *world) servesOnlyValidBatches(id int32) {
	w.T.Helper()
	w.partitionsAt(id)
	for p, end := range w.Ends(topic) {
		for offset, more := int64(0), true; more && offset < end; {
			data, code := w.fetchAt(id, int32(p), offset)
			if code != protocol.None && code != protocol.ErrKafkaStorageError {
				w.T.Errorf("broker %d, partition %d, offset %d: %v", id, p, offset, code)
			}
			for more = len(data) > 0; len(data) > 0; {
				b, rest, err := batch.Next(data)
				if err != nil || b.CheckCRC() != nil || b.BaseOffset() != offset {
					w.T.Fatalf("broker %d serves an invalid batch at offset %d of partition %d", id, offset, p)
				}
				offset, data = b.NextOffset(), rest
			}
		}
	}
}

// electPreferred requests a preferred election, and reports whether that replica leads then.
func (w *world) electPreferred(p int32) bool {
	w.T.Helper()
	req := kmsg.NewPtrElectLeadersRequest()
	req.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: topic, Partitions: []int32{p}}}
	code := protocol.Error(harness.Ask[*kmsg.ElectLeadersResponse](w.World, req).Topics[0].Partitions[0].ErrorCode)
	return code == protocol.None || code == protocol.ErrElectionNotNeeded
}

func (w *world) awaitPreferredLeaders() {
	w.T.Helper()
	for p := range int32(partitions) {
		w.Await(fmt.Sprint("the preferred leader of partition ", p), func() bool { return w.electPreferred(p) })
	}
	w.goesOn()
}
