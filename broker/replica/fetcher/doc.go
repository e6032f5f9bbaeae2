// Package fetcher replicates partitions from their leaders with Kafka's Fetch API.
//
// It owns the connections to other brokers, the fetch sessions (KIP-227) and the
// backoff after errors. broker/replica assigns the partitions, tracks their positions
// and applies the responses.
//
//	pool := fetcher.New(cfg, log)
//	manager := replica.NewManager(replica.Config{Puller: pool, …}, log)
//	pool.Close()
//
// A fetcher handles a share of one leader's partitions (num.replica.fetchers). The
// leader responds with records, with the epoch and offset at which the logs diverge
// (KIP-595), or with an error, which puts the partition into backoff. A fetcher discards
// the response for a partition that has left it, and the replica ignores a response from
// before a change of its position. Lasting errors are logged and exported, and can cause
// a reconnect (stalls.go). A throttled partition is
// left out of fetches until its rate allows more. Replicas in flush mode (flush.messages=1) and
// replicas that copy a backlog have separate fetchers (lanes.go). A partition that is behind gets
// larger responses (sizes.go).
//
// Before a fetch, the fetcher rereads the positions that may have changed: the positions of new
// partitions, of partitions in the last response, and of partitions whose backoff has ended. It rereads
// all positions twice a minute.
//
// Update starts one goroutine per fetcher. The goroutine ends when the fetcher has no partitions left
// or on Close, which waits for it. Syncs and truncations run on separate goroutines, for which the
// fetcher waits (disk_work.go). Lock order: Pool.mu, then fetcher.mu. Neither is held during I/O.
//
// Start reading at fetcher.run, then response.go.
package fetcher
