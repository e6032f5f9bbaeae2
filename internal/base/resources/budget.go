// Package resources reads the limits of the process and divides them among the
// parts of a node, so that no client can use up what another part needs.
//
// Detect reads the limits, and Limits.Budget divides them. README.md lists the shares, and
// docs/reference/limits.md says what a client sees when one is used up.
//
// A limit that the whole node shares belongs here, so that it follows the machine. A limit for one
// request, partition or disk is a constant beside its use. The public packages batch, coordinator and
// replica have no Budget, and size their pools for computation from GOMAXPROCS.
package resources

const mib = 1 << 20

// Estimated heap bytes of the objects that are limited by count.
const (
	producerStateBytes    = 224
	sessionPartitionBytes = 256
	connectionBytes       = 32 << 10
)

// Budget is each part's share of the limits.
type Budget struct {
	Limits

	// StorageFiles is the number of segment and index files that stay open.
	StorageFiles int

	// HeapBytes is the soft limit for the Go runtime. The rest of the memory is
	// left for the binary, socket buffers, fragmentation and the page cache.
	HeapBytes int64
	// RequestBytes is for requests that are being received and handled.
	RequestBytes int64
	// SingleRequestBytes is the most that one request may cost. It ends at 1 GiB, because the
	// largest response is half of it and must fit the protocol's int32 sizes, and because a larger
	// machine does not decode one request faster.
	SingleRequestBytes int64
	// WaitingResponseBytes is for large responses that wait for their share of RequestBytes.
	WaitingResponseBytes int64
	// FrameBytes is the size of the largest request.
	FrameBytes int64
	// CodecBytes is for the windows and buffers of compression codecs.
	CodecBytes int64
	// TLSBufferBytes is for the buffers with which connections move several TLS records at a time.
	TLSBufferBytes int64
	// CopyBufferBytes is for the buffers that copy fetched records where sendfile cannot, as under TLS.
	CopyBufferBytes int64
	// CleanerBytes is for the log cleaner's offset maps, which are outside the heap.
	CleanerBytes int64
	// IndexBytes is for the index entries that are not yet in their files.
	IndexBytes int64
	// GroupBytes is for consumer groups, their members and their offsets.
	GroupBytes int64
	// TransactionBytes is for transactional IDs and the partitions of their transactions.
	TransactionBytes int64
	// ShareBytes is for the state of the share coordinator.
	ShareBytes int64
	// SharePartitionBytes is for the share partitions that a broker has loaded as their leader.
	SharePartitionBytes int64
	// RemoteReadBytes is for the data that a broker has loaded from remote storage.
	RemoteReadBytes int64
	// ProducerStates limits the pairs of producer ID and partition.
	ProducerStates int
	// SessionPartitions limits the partitions of all fetch sessions together, and
	// separately those of all share sessions.
	SessionPartitions int

	Remote Remote
}

// Remote limits a broker's concurrent work with its bucket.
type Remote struct {
	// Uploads is the number of partitions that upload segments, and separately that of the backup's uploads.
	Uploads int
	// MaxUploads limits a configured number of uploads.
	MaxUploads int
	// Indexers is the number of segments that are indexed for their upload.
	Indexers int
	// Downloads is the number of downloads for consumers, and separately that of the partitions that a restore loads.
	Downloads int
	// Lookups is the number of lookups by time that search a segment. Each holds one block.
	Lookups int
	// Tasks is the number of partitions that run periodic tasks, such as retention.
	Tasks int
	// Requests is the number of GET requests, from which the limits of the other operations follow.
	Requests int
	// Connections applies to reads and to writes separately.
	Connections int
	// RestoreBytes is for the buffers of the partitions that a restore loads.
	RestoreBytes int64
}

// Budget divides the limits. An eighth of the descriptors stays unassigned, for
// outgoing connections, Raft's store, checkpoints and other short-lived files.
func (l Limits) Budget() Budget {
	// Large buffers for connections only save CPU time. A connection rarely holds one while it waits, so more
	// than the processors can use would be wasted.
	usefulBufferBytes := int64(max(l.Processors, 2)) * 4 * mib
	return Budget{
		Limits:               l,
		StorageFiles:         l.Descriptors * 3 / 8,
		HeapBytes:            l.MemoryBytes / 8 * 5,
		RequestBytes:         l.MemoryBytes / 4,
		SingleRequestBytes:   min(l.MemoryBytes/4, 1024*mib),
		WaitingResponseBytes: l.MemoryBytes / 8,
		FrameBytes:           l.MemoryBytes / 8,
		CodecBytes:           l.MemoryBytes / 8,
		TLSBufferBytes:       min(max(l.MemoryBytes/64, 8*mib), usefulBufferBytes),
		CopyBufferBytes:      min(l.MemoryBytes/128, usefulBufferBytes),
		CleanerBytes:         l.MemoryBytes / 8,
		IndexBytes:           l.MemoryBytes / 32,
		GroupBytes:           l.MemoryBytes / 8,
		TransactionBytes:     l.MemoryBytes / 16,
		ShareBytes:           l.MemoryBytes / 32,
		SharePartitionBytes:  l.MemoryBytes / 8,
		RemoteReadBytes:      l.MemoryBytes / 16,
		ProducerStates:       int(l.MemoryBytes / 8 / producerStateBytes),
		SessionPartitions:    int(l.MemoryBytes / 16 / sessionPartitionBytes),
		Remote:               l.remote(),
	}
}

// remote derives all limits from the number of uploads. S3 takes about 85 MB/s on one connection, and
// a processor can ingest twice as much. Each upload and its share of the other work also need buffers
// and descriptors, so a node with 512 MiB or 1,024 descriptors keeps the minimum with any number of
// processors.
func (l Limits) remote() Remote {
	uploads := max(4, min(2*l.Processors, int(l.MemoryBytes/(128*mib)), l.Descriptors/256))
	maxUploads := max(uploads, min(int(l.MemoryBytes/(16*mib)), l.Descriptors/32))
	return Remote{
		Uploads:      uploads,
		MaxUploads:   maxUploads,
		Indexers:     max(1, l.Processors/4), // leaves most processors to the clients
		Downloads:    max(64, 4*uploads),
		Lookups:      max(8, uploads/2),
		Tasks:        max(16, uploads),
		Requests:     32 * uploads,
		Connections:  max(32*uploads, 4*maxUploads),
		RestoreBytes: int64(uploads) * 16 * mib,
	}
}

// Connections returns how many connections the broker listeners and the controller
// listeners of a node with these roles accept.
func (b Budget) Connections(isBroker, isController bool) (broker, controller int) {
	all := min(b.Descriptors/2, int(b.MemoryBytes/4/connectionBytes))
	switch {
	case !isController:
		return all, 0
	case !isBroker:
		return 0, all
	}
	return all * 3 / 4, all / 4
}
