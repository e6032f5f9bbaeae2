// Package balance decides which replicas to move between brokers. It is pure: the same
// brokers and partitions give the same result.
//
// Drain moves only the replicas of leaving brokers, and Resize only adds or removes replicas.
// They choose a preferred leader only for a partition that loses its preferred leader. Both may
// return a result that a disk cannot hold, so the caller checks the free space. The balancer uses
// Replace, Relieve and SpreadRacks, which make only the moves that are possible without filling a
// disk.
//
// Rebalance works in five steps, and puts no replica on a broker that lacks room for it:
//
//  1. It spreads each partition over as many racks as it can.
//  2. It moves replicas off brokers that are short of space.
//  3. It evens out the number of replicas per broker. Among equal moves, those that also
//     spread a topic come first.
//  4. It evens out the bytes per broker by swapping large replicas for small ones, which
//     keeps the numbers even.
//  5. It evens out each topic's preferred leaders, and then their totals, which copies no data.
//
// No move makes a partition's spread over racks worse, so a rack with fewer brokers may keep
// more replicas per broker. Brokers without a rack count as one rack. Traffic is not weighed.
package balance
