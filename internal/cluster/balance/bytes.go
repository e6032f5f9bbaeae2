package balance

import (
	"cmp"
	"math"
	"slices"
)

// Space is how many more bytes a broker's disks can take. The replicas that leave a broker free
// nothing for the same plan, because they are deleted only after they have been copied.
type Space struct {
	// Comfortable is the room until the disks are short of space, and negative if they are already.
	Comfortable int64
	// Usable is the room until the disks are full.
	Usable int64

	// These are the arguments of SpaceOf. A replica must fit one of the disks.
	disks []Disk
	share int64
}

// negligibleBytes is a difference between two brokers that justifies no move.
const negligibleBytes = 4 << 20

// anySkew allows a move however it changes the spread of its topic.
const anySkew = math.MinInt

// exceeds reports whether a replica of p would leave the broker short of space, and whether
// it would fill its disks.
func (h *host) exceeds(p placement) (comfortable, usable bool) {
	if slices.Contains(p.was, h.ID) {
		return h.Space.Exceeds(0, h.incoming)
	}
	return h.Space.Exceeds(p.Bytes, h.incoming)
}

type partitionName struct {
	topic string
	index int32
}

// trackCopies gives a broker with several log directories a Space of its own, which countCopy changes.
func (h *host) trackCopies() {
	if h.Space == nil || len(h.Space.disks) < 2 {
		return
	}
	space := *h.Space
	space.disks = slices.Clone(space.disks)
	h.Space, h.copies = &space, make(map[partitionName]string)
}

// countCopy takes a new replica from the free space of one log directory, or with -1 returns that space.
func (h *host) countCopy(p placement, n int) {
	if h.copies == nil {
		return
	}
	name := partitionName{p.Topic, p.Index}
	h.copies[name] = Place(h.Space.disks, h.copies[name], int64(n)*p.Bytes, h.Space.share)
	if n < 0 {
		delete(h.copies, name)
	}
}

// hasRoom reports whether a rebalance may give h a replica of p.
func (c *cluster) hasRoom(h *host, p placement) bool {
	short, full := h.exceeds(p)
	return !full && (!short || c.allShort)
}

// mayMove reports whether a rebalance may move a replica of p between two brokers.
func (c *cluster) mayMove(p placement, from, to *host) bool {
	return !slices.Contains(p.Replicas, to.ID) && c.hasRoom(to, p) && c.sharing(p, from, to.Rack) <= c.sharing(p, from, from.Rack)
}

func bySize(a, b placement) int { return cmp.Compare(a.Bytes, b.Bytes) }

func largestFirst(partitions []placement) []placement {
	return slices.SortedStableFunc(slices.Values(partitions), func(a, b placement) int { return bySize(b, a) })
}

// relieve moves the largest replicas off each target that is short of space, until it no longer is.
func (c *cluster) relieve() {
	for _, from := range c.targets {
		if from.Space != nil {
			c.free(from, from.bytes-from.bytesBefore-from.Space.Comfortable, c.partitions)
		}
	}
}

// free moves a broker's largest replicas of the given partitions away, until it has lost so many bytes.
func (c *cluster) free(from *host, bytes int64, partitions []placement) {
	if c.allShort || bytes <= 0 {
		return
	}
	for _, p := range largestFirst(partitions) {
		if p.Bytes == 0 || bytes <= 0 {
			break
		}
		if !slices.Contains(p.Replicas, from.ID) {
			continue
		}
		// A return to a broker that the partition has just left would undo the relief of that broker.
		allowed := func(to *host) bool { return !slices.Contains(p.was, to.ID) && c.mayMove(p, from, to) }
		if to := c.bestTarget(p, from, allowed); to != nil {
			c.move(p, from, to)
			bytes -= p.Bytes
		}
	}
}

// evenBytes swaps replicas between brokers whose bytes differ by more than a tenth of the
// average, and reports whether it swapped any.
func (c *cluster) evenBytes() (changed bool) {
	var total int64
	for _, h := range c.targets {
		total += h.bytes
	}
	tolerance := max(negligibleBytes, total/int64(len(c.targets))/10)
	held := make(map[int32][]placement)
	for _, p := range c.partitions {
		for _, id := range p.Replicas {
			held[id] = append(held[id], p)
		}
	}
	hosts := slices.SortedStableFunc(slices.Values(c.targets), func(a, b *host) int { return cmp.Compare(a.bytes, b.bytes) })
	for _, heavy := range slices.Backward(hosts) {
		for _, light := range hosts {
			// The swaps that do the least harm to the spread of their topics come first.
			for _, topicSkew := range []int{1, -1, -4, anySkew} {
				if heavy.bytes-light.bytes > tolerance {
					changed = c.swap(heavy, light, held[heavy.ID], held[light.ID], tolerance, topicSkew) || changed
				}
			}
		}
	}
	return changed
}

// swap exchanges large replicas of heavy for small ones of light, until the two differ by no
// more than the tolerance. It keeps large and small, the lists of their replicas, up to date.
// The source of each move has at least topicSkew more replicas of the topic than its target.
func (c *cluster) swap(heavy, light *host, large, small []placement, tolerance int64, topicSkew int) (changed bool) {
	mayMove := func(p placement, from, to *host) bool {
		return from.byTopic[p.Topic]-to.byTopic[p.Topic] >= topicSkew && c.mayMove(p, from, to)
	}
	slices.SortStableFunc(large, bySize)
	slices.SortStableFunc(small, bySize)
	type pair struct{ large, small int }
	var swapped []pair
	var offers []int // indexes of the small replicas that can move
	for i, p := range small {
		if mayMove(p, light, heavy) {
			offers = append(offers, i)
		}
	}
	for i, p := range slices.Backward(large) {
		gap := heavy.bytes - light.bytes
		// Replicas that are too small to close the gap are swapped only as a last resort.
		if gap <= tolerance || (topicSkew != anySkew && 2*p.Bytes < gap/int64(len(large))) {
			break
		}
		// A swap must at least halve the gap if it overshoots, and shift a fair part of what it copies.
		at, _ := slices.BinarySearchFunc(offers, p.Bytes-gap/4*3, func(j int, least int64) int { return cmp.Compare(small[j].Bytes, least) })
		usable := at
		for usable < len(offers) && !mayMove(small[offers[usable]], light, heavy) {
			usable++
		}
		offers = slices.Delete(offers, at, usable)
		if at == len(offers) {
			continue
		}
		other := small[offers[at]]
		if p.Bytes-other.Bytes <= p.Bytes/4 || !mayMove(p, heavy, light) {
			continue
		}
		c.move(p, heavy, light)
		c.move(other, light, heavy)
		swapped, offers = append(swapped, pair{i, offers[at]}), slices.Delete(offers, at, at+1)
	}
	for _, s := range swapped {
		large[s.large], small[s.small] = small[s.small], large[s.large]
	}
	return len(swapped) > 0
}
