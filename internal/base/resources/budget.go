// Package resources reads the limits of the process and divides them among the
// parts of a node, so that no client can use up what another part needs.
//
// Detect reads the limits, and Limits.Budget divides them. docs/reference/limits.md lists
// the shares and what a client sees when one is used up.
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
	// WaitingResponseBytes is for large responses that wait for their share of RequestBytes.
	WaitingResponseBytes int64
	// FrameBytes is the size of the largest request.
	FrameBytes int64
	// CodecBytes is for the windows and buffers of compression codecs.
	CodecBytes int64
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
}

// Budget divides the limits. An eighth of the descriptors stays unassigned, for
// outgoing connections, Raft's store, checkpoints and other short-lived files.
func (l Limits) Budget() Budget {
	return Budget{
		Limits:               l,
		StorageFiles:         l.Descriptors * 3 / 8,
		HeapBytes:            l.MemoryBytes / 8 * 5,
		RequestBytes:         min(l.MemoryBytes/4, 1024*mib),
		WaitingResponseBytes: l.MemoryBytes / 8,
		FrameBytes:           l.MemoryBytes / 8,
		CodecBytes:           min(l.MemoryBytes/8, 1024*mib),
		CleanerBytes:         l.MemoryBytes / 8,
		IndexBytes:           l.MemoryBytes / 32,
		GroupBytes:           l.MemoryBytes / 8,
		TransactionBytes:     l.MemoryBytes / 16,
		ShareBytes:           l.MemoryBytes / 32,
		SharePartitionBytes:  l.MemoryBytes / 8,
		RemoteReadBytes:      min(l.MemoryBytes/16, 512*mib),
		ProducerStates:       int(l.MemoryBytes / 8 / producerStateBytes),
		SessionPartitions:    int(l.MemoryBytes / 16 / sessionPartitionBytes),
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
