// Package quota limits traffic to a rate in bytes per second.
//
// It does only the arithmetic, and knows nothing of partitions or connections. A caller asks
// whether it may transfer bytes, and afterwards reports how many it has transferred.
//
//	r := quota.NewRate(window, size)
//	r.Set(bytesPerSecond)
//	if wait := r.Wait(); wait == 0 { r.Add(send()) }
//	r.BytesPerSecond()
//
// Replication is throttled on both sides (KIP-73): a leader withholds records, and a follower does
// not request them. The throttle applies only to the replicas that a topic's configs list, and to
// the new replicas of the balancer's moves. In-sync replicas are exempt, because a throttle could
// make them drop out of the ISR. Kafka still counts the bytes that in-sync replicas fetch, so
// ordinary traffic can use up the rate and stall a reassignment. klamm counts only the bytes that
// it can throttle. The replication throttle does not apply to consumers.
//
// All methods are safe for concurrent use. A Rate has one lock, which is a leaf lock.
//
// Start reading at Rate.Wait.
package quota
