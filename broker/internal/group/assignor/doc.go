// Package assignor computes the target assignments of consumer, share and streams groups.
//
// Each assignor is a pure function of the members, in a stable order, and of their previous
// assignments. It returns one list of partitions per member. All of them are sticky: a
// partition moves only if the balance requires it.
//
//	Uniform  consumer groups: equal numbers of partitions, as far as subscriptions permit
//	Range    consumer groups: co-partitions the topics that have the same subscribers and partition count
//	Shared   share groups: like Uniform, but no member is left without a partition
//	Tasks    streams groups: active and standby tasks
//
// Differences from Kafka: the results meet the guarantees of Kafka's assignors, but are not the
// same assignments. Kafka's range assignor is not sticky, and its ranges are always contiguous.
// Kafka's task assignor balances members, while Tasks balances processes first.
package assignor
