// Package batch implements RecordBatch v2 (KIP-98), the unit in which Kafka produces, stores,
// replicates and fetches records. A Batch is a byte slice that is read in place: nothing is decoded
// into structs on the way from a producer to the log and from the log to a consumer.
//
// The package owns the header, the CRC, the records' framing, compression, and the checks of a
// producer's batch that do not need the partition's log. Package storage assigns offsets and leader
// epochs, and checks producer epochs and sequences.
//
//	b, err := batch.Single(partition.Records)  // a produce request's one batch
//	result, err := batch.Validate(b, &options) // walks it, corrects timestamps
//	b, rest, err := batch.Next(buf)            // framing only, for readers of logs
//	err = b.Each(func(r batch.Record) error { … })
//	built, err := batch.NewBuilder(opts)…      // metadata log, markers, tests
//
// Validate walks every record's framing, so that unreadable bytes never enter a
// log, and allocates nothing for it. Compressed records pass through a window of
// 64 KiB, so their size costs time, not memory. Decoders are pooled, and lanes.go
// limits their number and memory by the size of the machine. Up to 4 MiB of gzip or snappy are
// decoded at once by inflate.go and snappy_block.go, which are fuzzed against the libraries. There are
// no goroutines. The caller decides whether a topic's compression.type requires recompression.
//
// Formats: magic 2 with gzip, raw or snappy-java snappy, LZ4 frames of independent
// blocks, and zstd with windows up to 128 MiB. As in Kafka 4, messages of magic 0 and 1
// are refused from producers but read from logs (legacy.go).
//
// Differences from Kafka: the length of a compressed record must be right; a batch
// decompresses to at most 2 GiB and has a limited number of records and headers;
// nothing may follow an LZ4 frame or the last gzip member; at most 100 refused records
// are described.
//
// Start reading at batch.go, then next.go and validate.go.
package batch
