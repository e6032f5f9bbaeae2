package api

import (
	"bytes"
	"slices"
	"time"

	"github.com/klamm/klamm/broker/internal/fetch"
	"github.com/klamm/klamm/broker/internal/share"
	"github.com/klamm/klamm/broker/internal/share/sharestate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// shareFetchResponse collects the partitions of a ShareFetch response.
type shareFetchResponse struct {
	partitions []*shareFetchPartition
	index      map[sharestate.Partition]*shareFetchPartition
}

type shareFetchPartition struct {
	share.Fetched
	acknowledgeErr error
}

// partition returns a partition's entry, which it adds if necessary.
func (r *shareFetchResponse) partition(id sharestate.Partition) *shareFetchPartition {
	if r.index == nil {
		r.index = make(map[sharestate.Partition]*shareFetchPartition)
	}
	p := r.index[id]
	if p == nil {
		p = &shareFetchPartition{Fetched: share.Fetched{Partition: id}}
		r.index[id], r.partitions = p, append(r.partitions, p)
	}
	return p
}

// countErrors counts the top-level code and those of the partitions. As in Kafka, the codes of
// acknowledgements do not count.
func (r *shareFetchResponse) countErrors(counter server.ErrorCounter) {
	counter.Add(protocol.None, 1)
	for _, p := range r.partitions {
		counter.Add(protocol.CodeOf(p.Err), 1)
	}
}

// encode writes the body in pieces, so that the records go from file to socket. Versions 1 and
// 2 have the same flexible layout:
//
//	throttle time int32, error code int16, error message, lock timeout int32
//	topics          array of (id uuid, partitions)
//	  partition int32, error code and message, acknowledgement error code and message
//	  leader        id int32, epoch int32
//	  records       bytes
//	  acquired      array of (first offset int64, last offset int64, delivery count int16)
//	node endpoints  array of (id int32, host, port int32, rack)
func (r *shareFetchResponse) encode(lock time.Duration, img *metadata.Image, listener string) []server.Part {
	slices.SortStableFunc(r.partitions, func(a, b *shareFetchPartition) int {
		return bytes.Compare(a.Partition.TopicID[:], b.Partition.TopicID[:])
	})
	var topics [][]*shareFetchPartition
	for rest := r.partitions; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].Partition.TopicID == rest[0].Partition.TopicID {
			n++
		}
		topics, rest = append(topics, rest[:n]), rest[n:]
	}
	w := fetch.NewFlexibleEncoder(len(r.partitions))
	w.Int32(0)
	w.Result(nil)
	w.Int32(int32(lock.Milliseconds()))
	w.Length(len(topics))
	var leaders fetch.Leaders
	for _, partitions := range topics {
		w.UUID(partitions[0].Partition.TopicID)
		w.Length(len(partitions))
		for _, p := range partitions {
			leader, epoch := redirect(&leaders, img, p.Partition, listener, p.Err)
			p.encode(w, leader, epoch)
		}
		w.NoTags()
	}
	w.Endpoints(leaders.Endpoints)
	w.NoTags()
	return w.Finish()
}

func (p *shareFetchPartition) encode(w *fetch.Encoder, leader, leaderEpoch int32) {
	w.Int32(p.Partition.Index)
	w.Result(p.Err)
	w.Result(p.acknowledgeErr)
	w.Int32(leader)
	w.Int32(leaderEpoch)
	w.NoTags()
	if p.Records == nil {
		w.Records(nil)
	} else {
		w.Records(p.Records)
	}
	w.Length(len(p.Acquired))
	for _, r := range p.Acquired {
		w.Int64(r.First)
		w.Int64(r.Last)
		w.Int16(r.DeliveryCount)
		w.NoTags()
	}
	w.NoTags()
}

// redirect returns the leader and its epoch if err says that this broker is not the leader.
// Otherwise it returns −1 for both. Kafka returns zeros, which some clients take for a leader.
func redirect(l *fetch.Leaders, img *metadata.Image, id sharestate.Partition, listener string, err error) (leader, epoch int32) {
	topic, ok := img.TopicByID(id.TopicID)
	if !ok || protocol.CodeOf(err) != protocol.ErrNotLeaderForPartition {
		return -1, -1
	}
	node, leaderEpoch := l.Add(img, topic.Name, id.Index, listener)
	return int32(node), int32(leaderEpoch)
}
