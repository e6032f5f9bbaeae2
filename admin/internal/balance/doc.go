// Package balance decides which replicas to move between brokers. It is pure: the same
// brokers and partitions give the same result.
//
// Drain moves only the replicas of leaving brokers. Rebalance first spreads each partition
// over as many racks as it can, then evens out the number of replicas per broker, and last the
// preferred leaders, which copies no data. No move makes a partition's spread over racks worse,
// so a rack with fewer brokers may keep more replicas per broker. Among equal moves, those that
// also spread a topic come first. Replicas are counted, not weighed by size or traffic.
//
// Brokers without a rack count as one rack.
package balance
