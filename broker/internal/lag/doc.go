// Package lag measures how far the groups of a coordinator are behind their topics.
//
// A Monitor measures at an interval, and Report returns the latest result without waiting.
// A measurement lists the groups' positions: their committed offsets or, for share groups, their
// start offsets. It then reads the partitions at their leaders:
//
//	monitor.go    the interval, and the sums per group and topic
//	positions.go  lists the committed offsets, within the limits
//	shares.go     adds the start offsets of share groups
//	partition.go  finds the oldest unconsumed record for each position in a partition
//	reads.go      schedules the reads, the most recently active groups first
//	leader.go     reads from this broker or another
//
// The oldest unconsumed record is the first at or after the position and the log start
// offset that is neither a transaction marker nor known to be aborted. Records of open
// transactions count. Lag in records is the distance from it to the high watermark, and lag
// in seconds is its age. Both are 0 if there is no such record.
//
// A position keeps its record from one measurement to the next, until the position moves, the
// record is deleted, its transaction ends or the leader changes. Only the records of compacted
// topics are read again, at long intervals. No records are read for a group that has had no member
// and no commit for a day, so its lag in records may include markers and aborted records.
//
// The monitor reads from other brokers with Fetch requests that have the debugging replica ID (-2),
// so those brokers may run Apache Kafka. klamm serves such requests to a principal with
// ClusterAction; Kafka requires Read on the topic. Groups that read one partition share its reads.
//
// Goroutines: Run, and during a measurement one per leader, which Run waits for.
//
// Start reading at Monitor.measure.
package lag
