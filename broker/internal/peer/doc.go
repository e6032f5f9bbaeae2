// Package peer sends a broker's requests to other brokers.
//
// A Link is one connection that opens on demand. A Batcher queues items by broker, and
// sends all that have accumulated in one request, over a few links per broker:
//
//	b := peer.NewBatcher(dial, send)
//	go b.Run(ctx)
//	b.Add(broker, item)
//
// Batches form only while the links are busy, so an idle broker adds no delay. The caller's
// send function builds the request, interprets the response and decides about retries.
//
// A Poller asks the replicas on other brokers about their logs, with tagged fields of ListOffsets.
//
// Goroutines: Run, and one per link, which it starts and waits for. A poll has one per broker.
// Batcher.mu is a leaf lock.
package peer
