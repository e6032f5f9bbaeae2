package remotereport

// Backup is what a broker knows of the recovery points. Times are in Unix ms, or 0 for none.
type Backup struct {
	IntervalMs int64 `json:"intervalMs"`
	// Coordinator is the broker that takes the points.
	Coordinator int32 `json:"coordinator"`
	NewestMs    int64 `json:"newestMs"`
	AtomicMs    int64 `json:"atomicMs"`
	// HeldMs are the points that wait for klamm remote release.
	HeldMs []int64 `json:"heldMs,omitempty"`
	// LostMs has the newest point of each span that the bucket has lost, until klamm remote release.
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
}
