package metadata

import (
	"iter"
	"slices"

	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// chunkSize is the number of partitions that are copied when one of them changes.
const chunkSize = 64

// Topic is one topic with its partitions. It is never modified once an image
// holds it.
type Topic struct {
	Name string
	ID   protocol.UUID

	// chunks hold partition i at chunks[i/chunkSize][i%chunkSize]; every chunk
	// but the last is full. Versions of a topic share the chunks that are equal.
	chunks [][]*Partition
	count  int
	// hosts has every broker with a replica. One that has lost its last replica may stay in it.
	hosts brokerFilter
}

// brokerFilter is a set of brokers in which IDs that are equal modulo 128 cannot be told apart.
type brokerFilter [2]uint64

func (f *brokerFilter) add(id protocol.NodeID) { f[id>>6&1] |= 1 << (id & 63) }

func (f *brokerFilter) mayContain(id protocol.NodeID) bool { return f[id>>6&1]&(1<<(id&63)) != 0 }

// NumPartitions returns the number of partitions. Their IDs are consecutive from 0.
func (t *Topic) NumPartitions() int { return t.count }

// Partition returns partition id.
func (t *Topic) Partition(id int32) (*Partition, bool) {
	if id < 0 || int(id) >= t.count {
		return nil, false
	}
	return t.chunks[id/chunkSize][id%chunkSize], true
}

// Partitions yields the partitions by id.
func (t *Topic) Partitions() iter.Seq[*Partition] {
	return func(yield func(*Partition) bool) {
		for _, chunk := range t.chunks {
			for _, p := range chunk {
				if !yield(p) {
					return
				}
			}
		}
	}
}

// Changed returns the partition with a change merged in, as Kafka's PartitionRegistration does.
// Fields that the record omits are kept, and the partition epoch increases. The leader epoch
// increases if the record names a leader, even the same one.
func (p *Partition) Changed(r *record.PartitionChange) *Partition {
	next := *p
	next.PartitionEpoch++
	if r.Leader != record.LeaderUnchanged {
		next.Leader = r.Leader
		next.LeaderEpoch++
	}
	if r.LeaderRecovery != record.RecoveryUnchanged {
		next.LeaderRecovery = r.LeaderRecovery
	}
	if r.Leader >= 0 && next.LeaderRecovery != 0 && !slices.Contains(p.ISR, r.Leader) && !slices.Contains(p.ELR, r.Leader) {
		next.UncleanEpoch = next.LeaderEpoch
	}
	for _, e := range r.UncleanElections {
		next.UncleanElections = next.UncleanElections.with(e, e.LeaderEpoch > p.LeaderEpoch)
	}
	if r.Directories != nil {
		next.Directories = r.Directories
	}
	for _, field := range []struct{ dst, src *[]protocol.NodeID }{
		{&next.Replicas, &r.Replicas},
		{&next.ISR, &r.ISR},
		{&next.ELR, &r.ELR},
		{&next.LastKnownELR, &r.LastKnownELR},
		{&next.RemovingReplicas, &r.RemovingReplicas},
		{&next.AddingReplicas, &r.AddingReplicas},
	} {
		if *field.src != nil {
			*field.dst = *field.src
		}
	}
	switch {
	case next.UncleanEpoch != p.UncleanEpoch:
		next.FormerISR = nil
	case r.ISR != nil || r.Replicas != nil:
		next.FormerISR = p.formerISRIn(&next)
	}
	return &next
}

// formerISRIn returns the FormerISR of the partition's next version.
func (p *Partition) formerISRIn(next *Partition) (former []protocol.NodeID) {
	for _, id := range slices.Concat(p.ISR, p.FormerISR) {
		if !slices.Contains(next.Replicas, id) {
			break // without it, the earlier members would seem more recent than they are
		}
		if !slices.Contains(next.ISR, id) {
			former = append(former, id)
		}
	}
	return former
}

// ISRRank returns the number of replicas that were in the ISR after id, or len(Replicas) if that
// is unknown. hadAll reports whether id had all committed records when it left: nothing is
// committed while the ISR is smaller than minISR, unless it lacks only replicas that are being added.
func (p *Partition) ISRRank(id protocol.NodeID, minISR int) (rank int, hadAll bool) {
	if i := slices.Index(p.FormerISR, id); i >= 0 {
		rank = len(p.ISR) + i
		if slices.Contains(p.AddingReplicas, id) {
			minISR = min(minISR, len(p.Replicas)-len(p.AddingReplicas))
		}
		return rank, rank < minISR
	}
	// A snapshot from Kafka or an older release has no FormerISR, but names the last leader.
	if len(p.ISR) == 0 && len(p.LastKnownELR) == 1 && p.LastKnownELR[0] == id {
		return 0, true
	}
	return len(p.Replicas), false
}

// completeFormerISR returns the members of FormerISR that have all committed records, whatever
// min.insync.replicas was: the eligible ones, and the last member of an ISR that is empty.
func (p *Partition) completeFormerISR() (complete []protocol.NodeID) {
	for i, id := range p.FormerISR {
		if (i == 0 && len(p.ISR) == 0) || slices.Contains(p.ELR, id) {
			complete = append(complete, id)
		}
	}
	return complete
}

// topicEdit is a topic that a delta is modifying. It owns the topic and the chunks that it has
// copied.
type topicEdit struct {
	topic *Topic
	owned []bool // by chunk
}

func editTopic(t *Topic) *topicEdit {
	next := &Topic{Name: t.Name, ID: t.ID, count: t.count, hosts: t.hosts, chunks: make([][]*Partition, len(t.chunks))}
	copy(next.chunks, t.chunks)
	return &topicEdit{topic: next, owned: make([]bool, len(t.chunks))}
}

// put sets partition p.ID, which exists or is the next one.
func (e *topicEdit) put(p *Partition) {
	t, c := e.topic, int(p.ID)/chunkSize
	for _, id := range p.Replicas {
		t.hosts.add(id)
	}
	if c == len(t.chunks) {
		t.chunks = append(t.chunks, make([]*Partition, 0, min(chunkSize, 4)))
		e.owned = append(e.owned, true)
	}
	if !e.owned[c] {
		t.chunks[c] = append(make([]*Partition, 0, len(t.chunks[c])+1), t.chunks[c]...)
		e.owned[c] = true
	}
	if int(p.ID) == t.count {
		t.chunks[c] = append(t.chunks[c], p)
		t.count++
		return
	}
	t.chunks[c][int(p.ID)%chunkSize] = p
}

// changedPartitions yields the old and new state of each partition that differs between two
// versions of a topic. nil means absent.
func changedPartitions(before, after *Topic) iter.Seq2[*Partition, *Partition] {
	return func(yield func(before, after *Partition) bool) {
		var olds, news [][]*Partition
		if before != nil {
			olds = before.chunks
		}
		if after != nil {
			news = after.chunks
		}
		for c := range max(len(olds), len(news)) {
			var a, b []*Partition
			if c < len(olds) {
				a = olds[c]
			}
			if c < len(news) {
				b = news[c]
			}
			if len(a) > 0 && len(a) == len(b) && &a[0] == &b[0] {
				continue // a chunk that both share
			}
			for i := range max(len(a), len(b)) {
				var x, y *Partition
				if i < len(a) {
					x = a[i]
				}
				if i < len(b) {
					y = b[i]
				}
				if x != y && !yield(x, y) {
					return
				}
			}
		}
	}
}
