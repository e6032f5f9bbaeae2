package assignor

import (
	"cmp"
	"encoding/binary"
	"slices"
)

// Partition is a partition of a topic, or a task of a subtopology.
type Partition struct {
	// Source identifies the topic or subtopology.
	Source string
	Index  int32
}

// byIndex interleaves the sources, so that any run of partitions has a fair share of each.
func byIndex(a, b Partition) int {
	return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Source, b.Source))
}

// Topic has the partitions that may be assigned, in ascending order.
type Topic struct {
	Source     string
	Partitions []int32
}

// Member is a member of a consumer or share group.
type Member struct {
	// Topics are indexes into the list of topics, without repetitions.
	Topics   []int
	Previous []Partition
}

// pool is the topics that have the same subscribers.
type pool struct {
	members []int // ascending
	topics  []Topic
}

// pools returns the pools that have subscribers, those with the fewest first.
func pools(topics []Topic, members []Member) []*pool {
	subscribers := make([][]int, len(topics))
	for m := range members {
		for _, topic := range members[m].Topics {
			subscribers[topic] = append(subscribers[topic], m)
		}
	}
	var all []*pool
	byMembers := make(map[string]*pool)
	var key []byte
	for i, topic := range topics {
		if len(subscribers[i]) == 0 || len(topic.Partitions) == 0 {
			continue
		}
		key = key[:0]
		for _, m := range subscribers[i] {
			key = binary.AppendUvarint(key, uint64(m))
		}
		p := byMembers[string(key)]
		if p == nil {
			p = &pool{members: subscribers[i]}
			byMembers[string(key)], all = p, append(all, p)
		}
		p.topics = append(p.topics, topic)
	}
	slices.SortStableFunc(all, func(a, b *pool) int { return cmp.Compare(len(a.members), len(b.members)) })
	return all
}

func (p *pool) partitions() (all []Partition) {
	for _, topic := range p.topics {
		for _, index := range topic.Partitions {
			all = append(all, Partition{topic.Source, index})
		}
	}
	return all
}

// owners maps each partition to the member that had it.
type owners map[Partition]int

func previousOwners(members []Member) owners {
	o := make(owners)
	for m := range members {
		for _, partition := range members[m].Previous {
			o[partition] = m
		}
	}
	return o
}

// in returns the position of a partition's previous owner among a pool's members.
func (o owners) in(p *pool, partition Partition) (int, bool) {
	m, ok := o[partition]
	if !ok {
		return 0, false
	}
	return slices.BinarySearch(p.members, m)
}

// quotas divides total in proportion to weights. Where the shares are not whole, those are
// rounded up that already hold more, and then those that lose most by rounding down.
// If held has several counts for each, a later one only decides where the earlier ones do not.
func quotas(total int, weights []int, held ...[]int) []int {
	sum := 0
	for _, w := range weights {
		sum += w
	}
	quota, left := make([]int, len(weights)), total
	var fractional []int
	for i, w := range weights {
		quota[i] = total * w / sum
		left -= quota[i]
		if total*w%sum > 0 {
			fractional = append(fractional, i)
		}
	}
	claim := func(i int) (strength int) {
		for _, counts := range held {
			strength = 2*strength + min(max(counts[i]-quota[i], 0), 1)
		}
		return strength*sum + total*weights[i]%sum
	}
	slices.SortStableFunc(fractional, func(a, b int) int { return cmp.Compare(claim(b), claim(a)) })
	for _, i := range fractional[:left] {
		quota[i]++
	}
	return quota
}

// equalQuotas is quotas with equal weights.
func equalQuotas(total int, held ...[]int) []int {
	return quotas(total, slices.Repeat([]int{1}, len(held[0])), held...)
}
