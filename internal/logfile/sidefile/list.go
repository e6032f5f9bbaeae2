package sidefile

// Place is the kind of directory that holds a file.
type Place string

// These are the places, as docs/internals/formats.md calls them.
const (
	EveryDir     Place = "Every directory of a node"
	LogDir       Place = "Log directory"
	PartitionDir Place = "Partition"
	StrayDir     Place = "Stray"
	// MetadataDir is metadata.log.dir. Its files outlast a replacement of the metadata log.
	MetadataDir Place = "Metadata directory"
	// MetadataLog is __cluster_metadata-0, which has the ballast.
	MetadataLog Place = "Metadata log"
	KeptCopy    Place = "Kept metadata log"
)

// Directories lists all directories of a node, so that a start notices when one is no longer configured.
var Directories = File{"klamm.directories", EveryDir}

// ConfirmedTime holds a time that has certainly passed, in milliseconds since the Unix epoch. The only
// voter of a cluster counts on from it if no other node responds after a start.
var ConfirmedTime = File{"klamm.confirmed-time", MetadataDir}

// The files of a log directory.
var (
	// Boot names the last broker process, and the logs of the directory that it has not found whole.
	Boot = File{"klamm.boot", LogDir}
	// Flushed lists the topics whose acknowledged records a broker process has all synced.
	Flushed = File{"klamm.flushed", LogDir}
	// Closed is created with Kafka's mark of a clean shutdown, and removed with it. If it remains
	// alone, Kafka or an earlier release has used the directory since, and has crashed.
	Closed = File{"klamm.closed", LogDir}
	// LogStarts and CleanerOffsets are copies of Kafka's checkpoints with a checksum. Storage writes
	// them in the same way as those.
	LogStarts      = File{"klamm.log-starts", LogDir}
	CleanerOffsets = File{"klamm.cleaner-offsets", LogDir}
	// DeleteHorizons holds the time at which the first tombstone or marker of each compacted log expires.
	DeleteHorizons = File{"klamm.delete-horizons", LogDir}
	// Scrub holds the position of the scrubber.
	Scrub = File{"klamm.scrub", LogDir}
)

// The files of a replica.
var (
	// Damage lists the damaged ranges of a log. A start scans their segments again.
	Damage = File{"klamm.damage", PartitionDir}
	// SuspectedGaps lists the gaps that recovery could not explain, until another replica has answered for them.
	// They are not in Damage, because earlier releases would take them for confirmed damage.
	SuspectedGaps = File{"klamm.suspected-gaps", PartitionDir}
	// DiscardDamage is created by an operator who gives up the records that no replica can supply.
	// One repair obeys and removes it.
	DiscardDamage = File{"klamm.discard-damage", PartitionDir}
	// LostAborts marks a log whose transaction indexes were rebuilt without its damaged batches.
	LostAborts = File{"klamm.lost-aborts", PartitionDir}
	// Incomplete marks a log that may have lost records at its end.
	Incomplete = File{"klamm.incomplete", PartitionDir}
	// SkippedStart has the offsets that the log start offset has passed only because they were missing.
	SkippedStart = File{"klamm.skipped-start", PartitionDir}
	// Move has the ID that a log shares with its future replica during a move between log directories.
	Move = File{"klamm.move", PartitionDir}
	// Tiered marks a log that has relied on remote storage.
	Tiered = File{"klamm.tiered", PartitionDir}
	// Loss describes the records that a replica has given up. It distinguishes their copy from a
	// whole stray log.
	Loss = File{"klamm.loss", StrayDir}
)

// The files of tiered storage and the backup. Each has one ID per line.
var (
	// DeletedTopics lists the deleted topics that are not yet marked as such in the bucket.
	DeletedTopics = File{"klamm.deleted-topics", MetadataDir}
	// RemoteConflict holds the evidence that another copy of the cluster has used its remote storage.
	RemoteConflict = File{"klamm.remote-conflict", MetadataDir}
	// RemoteStores lists the last store IDs that this broker has seen, oldest first.
	RemoteStores = File{"klamm.remote-stores", MetadataDir}
	// NewestPoint has a store ID, and the time of a recent recovery point that this broker took there.
	NewestPoint = File{"klamm.newest-point", MetadataDir}
)

// The files of the metadata log and the quorum.
var (
	// Ballast holds space for writes on a full volume. storage.Ballast allocates it.
	Ballast = File{"klamm.ballast", MetadataLog}
	// Committed holds an offset below which an observer's log is committed. It changes too often
	// for a sync, so replay.History overwrites it in place.
	Committed = File{"klamm.committed", MetadataLog}
	// Rescan marks a log in which a read has found damage. The next start then ignores the resume
	// points, and reads from the beginning of the segment of the newest snapshot.
	Rescan = File{"klamm.rescan", MetadataLog}
	// Split holds the address of a bootstrap server that was found in another quorum.
	Split = File{"klamm.split", MetadataLog}
	// Voted marks a directory that has been a voter, on a controller with klamm.quorum.controllers.
	Voted = File{"klamm.voted", MetadataLog}
	// Recovered is how "klamm metadata recover" tells the new quorum's first controller that committed
	// metadata may be lost. The controller acts on it, because only the running node knows the state
	// after the uncommitted end of the log.
	Recovered = File{"metadata-recovered", MetadataLog}
	// QuorumState is where a voter records its last election, and an observer the epoch that it
	// follows. It is Kafka's file, but a migration also keeps its progress there.
	QuorumState = File{"quorum-state", MetadataLog}
	// RaftStore holds Raft's entries and votes. Bolt writes it.
	RaftStore = File{"raft.db", MetadataLog}
	// RaftFounding marks a voter that must not start Raft without the other voters' consent.
	RaftFounding = File{"raft.founding", MetadataLog}
	// RaftMark distinguishes a directory that has lost its RaftStore from one that never had one.
	RaftMark = File{"raft.mark", MetadataLog}
	// KeptReason says why a copy of the metadata log was kept. internal/node/kept writes it with the copy.
	KeptReason = File{"reason", KeptCopy}
)
