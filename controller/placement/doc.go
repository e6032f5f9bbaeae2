// Package placement assigns the replicas of new partitions to brokers. It is a pure
// function of the brokers, the counts and a random source:
//
//	assignments, err := placement.Place(brokers, partitions, replicas, rng)
//
// Racks are used round-robin, and each partition starts one rack further, so its
// replicas span as many racks as possible. Brokers within a rack are also used
// round-robin. The starting points are random, so single-partition topics spread out.
// The preferred leader is always unfenced. Other replicas go to a fenced broker only if
// the rack has no unfenced one left. Racks should have similar sizes, because a broker
// alone in its rack gets as many replicas as a whole other rack.
//
// Rules and error messages follow Kafka's StripedReplicaPlacer, with one difference. If
// the number of racks and the brokers per rack share a factor, Kafka gives some brokers
// several leaders before others have any. Here, with equal racks, every broker leads
// once before any leads twice.
//
// The package neither chooses log directories nor moves existing replicas.
package placement
