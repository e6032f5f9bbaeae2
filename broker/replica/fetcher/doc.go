// Package fetcher pulls the records of partitions that follow from their
// leaders, with Kafka's own Fetch.
//
// It owns connections to other brokers, fetch sessions (KIP-227) and the pauses
// after failures. Where a replica stands and what an answer does to its log is
// the business of broker/replica, which tells the pool who follows whom:
//
//	pool := fetcher.New(cfg, log)
//	manager := replica.NewManager(replica.Config{Puller: pool, …}, log)
//	pool.Close()
//
// A fetcher pulls from one broker, for a share of the partitions that it leads
// (num.replica.fetchers). The leader responds with records, with the epoch and offset
// at which the logs diverge (KIP-595), or with an error, which puts the partition into
// backoff. The replica ignores a response from before a change of its epoch or role.
// Lasting errors are logged and exported, and can cause a reconnect (stalls.go).
//
// A throttled partition is left out of fetches until its rate allows more.
//
// Before a fetch, the fetcher rereads the positions that may have changed: those of new
// partitions, of partitions in the last response, and of those whose backoff has ended.
// It rereads all positions twice a minute.
//
// Goroutines: one per fetcher, started by Update, ended when its last partition
// has left, or by Close, which waits for all. Pool.mu guards who is where,
// fetcher.mu its partitions; the first is taken before the second, and neither is
// held over I/O.
//
// Start reading at fetcher.run, then answer.go.
package fetcher
