package balance

import (
	"cmp"
	"math"
	"slices"
)

// Topics differ in load far more than the partitions of one topic do. So each topic's preferred
// leaders are evened out first, and the brokers' totals only as far as that keeps every topic even.
//
// The broker with too many leaders may share no partition with the one that has too few. A chain of
// handovers then connects them, in which each other broker gains one leader and loses one.

// topicShare holds the partitions of one topic that prefer one broker as their leader.
type topicShare struct {
	host    *host
	leaders int
	offers  []*offer
}

// offer lists the partitions that a topicShare can hand over to another one of the same topic.
type offer struct {
	to *topicShare
	// partitions may include some that have been handed over since.
	partitions []placement
}

type shareKey struct {
	topic  string
	broker int32
}

// leadership is the state of evenLeaders.
type leadership struct {
	*cluster
	shares map[shareKey]*topicShare
	byHost map[*host][]*topicShare
}

// evenLeaders chooses the preferred leaders of c.partitions. The leaders of all partitions count.
func (c *cluster) evenLeaders(all []placement) {
	l := &leadership{cluster: c, shares: make(map[shareKey]*topicShare), byHost: make(map[*host][]*topicShare)}
	for _, p := range all {
		l.share(p.Topic, p.Replicas[0]).leaders++
	}
	for _, p := range c.partitions {
		l.addOffers(p)
	}
	// Direct handovers do most of the work, and need no search.
	c.sweep(l.handOverDirectly)
	l.applyChains(l.chainWithinTopic)
	l.applyChains(l.chainAcrossTopics)
}

// evenNewLeaders is evenLeaders for only the partitions that have lost their preferred leader. It returns all partitions.
func (c *cluster) evenNewLeaders() []Partition {
	all := c.partitions
	c.partitions = slices.DeleteFunc(slices.Clone(all), func(p placement) bool { return p.Replicas[0] == p.was[0] })
	c.evenLeaders(all)
	return partitionsOf(all)
}

func (l *leadership) share(topic string, broker int32) *topicShare {
	s := l.shares[shareKey{topic, broker}]
	if s == nil {
		s = &topicShare{host: l.hosts[broker]}
		l.shares[shareKey{topic, broker}] = s
		l.byHost[s.host] = append(l.byHost[s.host], s)
	}
	return s
}

// candidates returns the shares of the followers that may become the preferred leader.
func (l *leadership) candidates(p placement) (shares []*topicShare) {
	for _, id := range p.Replicas[1:] {
		if l.hosts[id].Accepts {
			shares = append(shares, l.share(p.Topic, id))
		}
	}
	return shares
}

func (l *leadership) addOffers(p placement) {
	from := l.share(p.Topic, p.Replicas[0])
	for _, to := range l.candidates(p) {
		at := slices.IndexFunc(from.offers, func(o *offer) bool { return o.to == to })
		if at < 0 {
			at, from.offers = len(from.offers), append(from.offers, &offer{to: to})
		}
		from.offers[at].partitions = append(from.offers[at].partitions, p)
	}
}

// next returns an offered partition that still prefers the given leader.
func (o *offer) next(leader *host) (placement, bool) {
	for ; len(o.partitions) > 0; o.partitions = o.partitions[1:] {
		if p := o.partitions[0]; p.Replicas[0] == leader.ID {
			return p, true
		}
	}
	return placement{}, false
}

func (l *leadership) handOver(p placement, to *topicShare) {
	from, at := l.share(p.Topic, p.Replicas[0]), slices.Index(p.Replicas, to.host.ID)
	from.leaders--
	from.host.leaders--
	to.leaders++
	to.host.leaders++
	p.Replicas[0], p.Replicas[at] = p.Replicas[at], p.Replicas[0]
	l.addOffers(p)
}

// handOverDirectly changes a partition's preferred leader if that makes its topic more even, or
// makes the totals more even at no cost to the topic.
func (l *leadership) handOverDirectly(p placement) bool {
	candidates := l.candidates(p)
	if len(candidates) == 0 {
		return false
	}
	from := l.share(p.Topic, p.Replicas[0])
	to := slices.MinFunc(candidates, func(a, b *topicShare) int {
		return cmp.Or(a.leaders-b.leaders, a.host.leaders-b.host.leaders)
	})
	gap := from.leaders - to.leaders
	improves := gap > 1 || (gap == 1 && from.host.leaders > to.host.leaders+1)
	if improves {
		l.handOver(p, to)
	}
	return improves
}

// chain is a handover, linked to those that lead up to it.
type chain struct {
	previous  *chain
	partition placement
	to        *topicShare
}

// applyChains applies the chains that find returns, until it has none for any broker.
func (l *leadership) applyChains(find func(from *host) *chain) {
	for changed := true; changed; {
		changed = false
		for _, h := range l.targets {
			for link := find(h); link != nil; link = link.previous {
				l.handOver(link.partition, link.to)
				changed = true
			}
		}
	}
}

// visit records that a search has reached a share from one with so many leaders.
type visit struct {
	share   *topicShare
	leaders int
}

// extend returns the shortest continuations of a chain from s to each share that has not been visited.
func (s *topicShare) extend(start *chain, visited map[visit]bool) (chains []*chain) {
	if visited[visit{s, s.leaders}] {
		return nil
	}
	visited[visit{s, s.leaders}] = true
	addHandovers := func(previous *chain, from *topicShare) {
		for _, o := range from.offers {
			if p, ok := o.next(from.host); ok && !visited[visit{o.to, s.leaders}] {
				visited[visit{o.to, s.leaders}] = true
				chains = append(chains, &chain{previous, p, o.to})
			}
		}
	}
	addHandovers(start, s)
	for i := 0; i < len(chains); i++ {
		addHandovers(chains[i], chains[i].to)
	}
	return chains
}

// chainWithinTopic returns, for each topic that has one, a chain to a broker that leads at least two
// partitions fewer of it. The chains are joined into one.
func (l *leadership) chainWithinTopic(from *host) (joined *chain) {
	for _, s := range l.byHost[from] {
		if s.leaders < 2 {
			continue
		}
		chains := s.extend(joined, make(map[visit]bool))
		if at := slices.IndexFunc(chains, func(c *chain) bool { return c.to.leaders < s.leaders-1 }); at >= 0 {
			joined = chains[at]
		}
	}
	return joined
}

// chainAcrossTopics returns a chain that keeps each topic even, to a broker that has at least two leaders
// fewer, or nil. No chainWithinTopic may remain, because the chain could then use a partition twice.
func (l *leadership) chainAcrossTopics(from *host) *chain {
	fewest := math.MaxInt
	for _, h := range l.targets {
		fewest = min(fewest, h.leaders)
	}
	if from.leaders <= fewest+1 {
		return nil
	}
	reached, visited := map[*host]*chain{from: nil}, make(map[visit]bool)
	for queue := []*host{from}; len(queue) > 0; queue = queue[1:] {
		for _, s := range l.byHost[queue[0]] {
			for _, c := range s.extend(reached[s.host], visited) {
				h := c.to.host
				if _, isReached := reached[h]; isReached || c.to.leaders >= s.leaders {
					continue
				}
				if h.leaders < from.leaders-1 {
					return c
				}
				reached[h], queue = c, append(queue, h)
			}
		}
	}
	return nil
}
