package assignor

import (
	"container/heap"
	"slices"
)

// Uniform gives each partition to one subscriber. No member ends up with a partition that a
// subscriber with at least two fewer partitions could take.
func Uniform(topics []Topic, members []Member) [][]Partition {
	return balance(pools(topics, members), members)
}

// Shared is Uniform for pools with enough partitions. In the others, each partition goes to
// equally many subscribers, so that every subscriber gets one.
func Shared(topics []Topic, members []Member) [][]Partition {
	var exclusive, shared []*pool
	for _, p := range pools(topics, members) {
		if len(p.partitions()) >= len(p.members) {
			exclusive = append(exclusive, p)
		} else {
			shared = append(shared, p)
		}
	}
	result := balance(exclusive, members)
	for _, p := range shared {
		partitions := p.partitions()
		sharers := (len(p.members) + len(partitions) - 1) / len(partitions)
		for slot := range sharers * len(partitions) {
			m := p.members[slot%len(p.members)]
			result[m] = append(result[m], partitions[slot%len(partitions)])
		}
	}
	return result
}

// distribution is the state of one pool. Its members are known by their position in it.
type distribution struct {
	*pool
	held [][]Partition // the last ones are given away first
	free []Partition
	load []int // shared by all pools, and indexed like the group's members
}

func balance(all []*pool, members []Member) [][]Partition {
	previous, load := previousOwners(members), make([]int, len(members))
	distributions := make([]distribution, len(all))
	for i, p := range all {
		distributions[i] = distribution{pool: p, held: make([][]Partition, len(p.members)), load: load}
		distributions[i].keep(previous)
	}
	for i := range distributions {
		distributions[i].fill()
	}
	// Each move lowers the sum of the squared loads, so this ends.
	for moved := true; moved; {
		moved = false
		for i := range distributions {
			moved = distributions[i].level() || moved
		}
	}
	result := make([][]Partition, len(members))
	for _, d := range distributions {
		for i, m := range d.members {
			result[m] = append(result[m], d.held[i]...)
		}
	}
	return result
}

func (d *distribution) loadOf(i int) int { return d.load[d.members[i]] }

func (d *distribution) give(i int, partition Partition) {
	d.held[i] = append(d.held[i], partition)
	d.load[d.members[i]]++
}

// keep leaves partitions with their previous owners.
func (d *distribution) keep(previous owners) {
	for _, partition := range d.partitions() {
		if i, ok := previous.in(d.pool, partition); ok {
			d.give(i, partition)
		} else {
			d.free = append(d.free, partition)
		}
	}
	for _, held := range d.held {
		slices.SortFunc(held, byIndex)
	}
}

// fill gives each free partition to the subscriber with the fewest.
func (d *distribution) fill() {
	receivers := d.queue(+1)
	for _, partition := range d.free {
		d.give(receivers.order[0], partition)
		heap.Fix(receivers, 0)
	}
}

// level moves partitions from the fullest members to the emptiest, and reports whether it did.
// A move updates each member's place in only one queue, so the caller repeats it.
func (d *distribution) level() (moved bool) {
	donors, receivers := d.queue(-1), d.queue(+1)
	for donors.Len() > 0 {
		from, to := donors.order[0], receivers.order[0]
		last := len(d.held[from]) - 1
		if last < 0 {
			heap.Pop(donors)
			continue
		}
		if d.loadOf(from)-d.loadOf(to) < 2 {
			break
		}
		d.give(to, d.held[from][last])
		d.held[from] = d.held[from][:last]
		d.load[d.members[from]]--
		heap.Fix(donors, 0)
		heap.Fix(receivers, 0)
		moved = true
	}
	return moved
}

// queue is a heap of a pool's members, by their load times sign.
type queue struct {
	*distribution
	sign  int
	order []int
}

func (d *distribution) queue(sign int) *queue {
	q := &queue{distribution: d, sign: sign, order: make([]int, len(d.members))}
	for i := range q.order {
		q.order[i] = i
	}
	heap.Init(q)
	return q
}

func (q *queue) Len() int      { return len(q.order) }
func (q *queue) Swap(i, j int) { q.order[i], q.order[j] = q.order[j], q.order[i] }
func (q *queue) Push(x any)    { q.order = append(q.order, x.(int)) }

func (q *queue) Less(i, j int) bool {
	a, b := q.sign*q.loadOf(q.order[i]), q.sign*q.loadOf(q.order[j])
	return a < b || (a == b && q.order[i] < q.order[j])
}

func (q *queue) Pop() any {
	last := q.order[len(q.order)-1]
	q.order = q.order[:len(q.order)-1]
	return last
}
