package remotereport

// Backup is what a broker knows of the recovery points. Times are in Unix ms, or 0 for none.
type Backup struct {
	IntervalMs int64 `json:"intervalMs"`
	// Coordinator is the broker that takes the points.
	Coordinator int32 `json:"coordinator"`
	NewestMs    int64 `json:"newestMs"`
	AtomicMs    int64 `json:"atomicMs"`
	// HeldMs are the points that wait for klamm backup release.
	HeldMs []int64 `json:"heldMs,omitempty"`
	// LostMs has the newest point of each span that the bucket has lost, until klamm backup release.
	LostMs []int64 `json:"lostMs,omitempty"`
	// ExcludedTopics counts the topics whose records the newest point leaves out.
	ExcludedTopics int `json:"excludedTopics,omitempty"`
}

// Restore is a restored topic.
type Restore struct {
	Topic   string `json:"topic"`
	TopicID string `json:"topicId"`
	// Origin is for metadata.ParseOrigin.
	Origin string `json:"origin"`
	// Partitions are those that the broker leads and has begun to load.
	Partitions []Load `json:"partitions,omitempty"`
}

// Load is the progress of a restored partition.
type Load struct {
	Partition    int32 `json:"partition"`
	LeaderEpoch  int32 `json:"leaderEpoch"`
	LogEndOffset int64 `json:"logEndOffset"`
	// Loaded is set once all in-sync replicas have all records.
	Loaded bool   `json:"loaded"`
	Error  string `json:"error,omitempty"`
	// ListsGaps is set if the partition is loaded, and Gaps are all that its log has.
	ListsGaps bool  `json:"listsGaps,omitempty"`
	Gaps      []Gap `json:"gaps,omitempty"`
}

// MaxGaps limits the gaps of a Load. It lists none of a partition that has more.
const MaxGaps = 100

// Gap is a range of offsets whose objects are missing or damaged.
type Gap struct {
	// Topic is the name in the backup.
	Topic       string `json:"topic"`
	Partition   int32  `json:"partition"`
	FirstOffset int64  `json:"firstOffset"`
	LastOffset  int64  `json:"lastOffset"`
	// Reason describes the first of the objects.
	Reason string `json:"reason"`
	// Hidden are the transactions that the gap has aborted, although they may have been committed.
	Hidden []HiddenTransaction `json:"hidden,omitempty"`
}

// HiddenTransaction spans the records of one producer that read_committed consumers do not get.
type HiddenTransaction struct {
	ProducerID  int64 `json:"producerId"`
	FirstOffset int64 `json:"firstOffset"`
	LastOffset  int64 `json:"lastOffset"`
}
