package fetch

import "sync"

// spareItems has the cleared items of full fetches that have responded. Those items would be most of the garbage of a
// consumer that has many partitions and no session.
var spareItems sync.Pool

// maxPooledItems keeps a rare large fetch out of spareItems.
const maxPooledItems = 1024

// takeItems returns room for n items. It takes no spare that is much larger, because a parked fetch keeps its items.
func takeItems(n int) []fetchItem {
	if n > FewPartitions {
		if spare, ok := spareItems.Get().(*[]fetchItem); ok && n <= cap(*spare) && cap(*spare) <= 2*n {
			return *spare
		}
	}
	return make([]fetchItem, 0, n)
}

func returnItems(items []fetchItem) {
	if cap(items) > FewPartitions && cap(items) <= maxPooledItems {
		clear(items)
		spareItems.Put(new(items[:0]))
	}
}
