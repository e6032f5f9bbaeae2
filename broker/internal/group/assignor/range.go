package assignor

// Range divides each topic evenly among its subscribers. Topics with the same subscribers and
// equally many partitions are divided alike, so that a member can join them by key. Without
// a previous assignment, the members get contiguous ranges in their order.
func Range(topics []Topic, members []Member) [][]Partition {
	previous, result := previousOwners(members), make([][]Partition, len(members))
	for _, p := range pools(topics, members) {
		bySize := make(map[int][]Topic)
		for _, topic := range p.topics {
			bySize[len(topic.Partitions)] = append(bySize[len(topic.Partitions)], topic)
		}
		for _, first := range p.topics {
			alike := bySize[len(first.Partitions)]
			if alike[0].Source != first.Source {
				continue
			}
			for position, i := range divide(p, alike, previous) {
				for _, topic := range alike {
					m := p.members[i]
					result[m] = append(result[m], Partition{topic.Source, topic.Partitions[position]})
				}
			}
		}
	}
	return result
}

// divide returns the member, by its position in the pool, for each position in the topics.
func divide(p *pool, alike []Topic, previous owners) []int {
	const nobody = -1
	owner, held := make([]int, len(alike[0].Partitions)), make([]int, len(p.members))
	for position := range owner {
		owner[position] = nobody
		for _, topic := range alike {
			if i, ok := previous.in(p, Partition{topic.Source, topic.Partitions[position]}); ok {
				owner[position] = i
				held[i]++
				break
			}
		}
	}
	room := equalQuotas(len(owner), held)
	for position, i := range owner {
		if i != nobody && room[i] > 0 {
			room[i]--
		} else {
			owner[position] = nobody
		}
	}
	next := 0
	for position, i := range owner {
		if i == nobody {
			for room[next] == 0 {
				next++
			}
			owner[position] = next
			room[next]--
		}
	}
	return owner
}
