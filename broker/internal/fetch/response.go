package fetch

import (
	"slices"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// The sizes of a response's parts without strings, rounded up, so that one allocation is enough.
// A partition takes more only with aborted transactions or tagged fields.
const (
	headerSize    = 32
	topicSize     = 24
	partitionSize = 48
)

// encode writes the response, which takes ownership of the records.
func (run *fetchRun) encode(session int32) []server.Part {
	size, regions, topics := headerSize, 0, 0
	var head *fetchItem // the first of the current topic
	for i := range run.items {
		it := &run.items[i]
		it.group = 0
		if it.unchanged {
			continue
		}
		if head == nil || !head.sameTopic(it) {
			head = it
			topics++
			size += topicSize + len(it.key.name)
		}
		head.group++
		size += partitionSize
		if it.fetched.Records != nil {
			regions++
		}
	}
	w := newEncoder(run.version, size, regions)
	w.header(protocol.None, session, topics)
	var leaders Leaders
	succeeded := 1 // the top-level code
	for i := range run.items {
		it := &run.items[i]
		if it.unchanged {
			continue
		}
		if it.group > 0 {
			w.topic(it.key.name, it.key.id, it.group)
		}
		run.count(it)
		run.encodeItem(w, it, &leaders)
		if it.err != nil {
			run.errors.Add(run.code(it.err), 1)
		} else {
			succeeded++
		}
	}
	run.errors.Add(protocol.None, succeeded)
	w.trailer(leaders.Endpoints)
	return w.Finish()
}

// count updates a partition's traffic counters.
func (run *fetchRun) count(it *fetchItem) {
	if it.partition == nil {
		return
	}
	t := it.partition.Traffic()
	t.Add(replica.Fetches, 1)
	switch {
	case protocol.IsBug(it.err):
		t.Add(replica.FetchesFailed, 1)
	case it.fetched.Records == nil:
	case run.replica == protocol.DebuggingReplica: // Repairs and the lag monitor are not consumers.
	case run.follower:
		it.partition.CountReplicated(run.replica, it.size)
	default:
		t.Add(replica.BytesOut, int64(it.size))
	}
}

func (it *fetchItem) sameTopic(other *fetchItem) bool {
	return it.key.id == other.key.id && it.key.name == other.key.name
}

func (run *fetchRun) encodeItem(w *Encoder, it *fetchItem, leaders *Leaders) {
	a := partitionResponse{
		partition:          it.key.partition,
		highWatermark:      -1,
		lastStableOffset:   -1,
		logStartOffset:     -1,
		abortedNull:        !run.readCommitted && !it.unresolved,
		currentLeader:      protocol.NoNode,
		readReplica:        protocol.NoNode,
		currentLeaderEpoch: -1,
	}
	if it.err != nil {
		a.code = run.code(it.err)
		a.abortedNull = !it.unresolved
		if a.code == protocol.ErrOffsetMovedToTieredStorage {
			a.highWatermark, a.lastStableOffset, a.logStartOffset = it.fetched.HighWatermark, it.fetched.LastStableOffset, it.fetched.LogStartOffset
		}
		if run.version >= 16 && (a.code == protocol.ErrNotLeaderForPartition || a.code == protocol.ErrFencedLeaderEpoch) {
			a.currentLeader, a.currentLeaderEpoch = leaders.Add(run.h.images.Image(), it.name, it.key.partition, run.listener)
		}
	} else {
		f := &it.fetched
		a.highWatermark, a.lastStableOffset, a.logStartOffset = f.HighWatermark, f.LastStableOffset, f.LogStartOffset
		if it.redirected {
			a.readReplica = it.readReplica
		}
		a.diverges, a.divergingEpoch, a.divergingEnd = f.Diverges, f.DivergingEpoch, f.DivergingEnd
		if f.Records != nil {
			for _, t := range f.AbortedTransactions() {
				a.aborted = append(a.aborted, abortedTransaction{t.ProducerID, t.FirstOffset})
			}
			a.records = f.Records
			f.Records = nil
		}
	}
	w.partition(&a)
}

// code returns the error code for the client. An old client would not look for a new leader after a
// code that it does not know.
func (run *fetchRun) code(err error) protocol.Error {
	code := protocol.CodeOf(err)
	if code == protocol.ErrKafkaStorageError && run.version <= 5 {
		return protocol.ErrNotLeaderForPartition
	}
	return code
}

// Leaders collects the distinct endpoints of the leaders in a response, which saves the
// client a Metadata request (KIP-951).
type Leaders struct {
	Endpoints []Endpoint
}

// Add returns a partition's leader and leader epoch. Both are −1 if the image lacks the partition.
func (l *Leaders) Add(img *metadata.Image, topic string, partition int32, listener string) (protocol.NodeID, protocol.LeaderEpoch) {
	p, ok := img.Partition(protocol.TopicPartition{Topic: topic, Partition: partition})
	if !ok {
		return protocol.NoNode, -1
	}
	known := slices.ContainsFunc(l.Endpoints, func(n Endpoint) bool { return n.ID == p.Leader })
	if b, ok := img.Broker(p.Leader); ok && !known {
		for _, e := range b.Endpoints {
			if e.Name == listener {
				l.Endpoints = append(l.Endpoints, Endpoint{ID: p.Leader, Host: e.Host, Port: int32(e.Port), Rack: b.Rack})
			}
		}
	}
	return p.Leader, p.LeaderEpoch
}
