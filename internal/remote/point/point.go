package point

import (
	"fmt"
	"slices"
	"sort"
	"strings"

	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/protocol"
)

// Point is the state of a cluster at one time. It is never modified once it is shared.
type Point struct {
	ID        ID     `json:"id"`
	ClusterID string `json:"clusterId"`
	Writer    Writer `json:"writer,omitzero"`
	// Flaws are the first few reasons why the point is not atomic.
	Flaws []Flaw `json:"flaws,omitempty"`
	// AtomicMs is the time of the newest atomic point, which may be this one, or 0.
	AtomicMs int64 `json:"atomicMs"`
	// SettledMs is a time before which successors add no object.
	SettledMs int64 `json:"settledMs"`
	// KeepFromMs is the time from which points must stay restorable.
	KeepFromMs int64 `json:"keepFromMs"`
	// OldestMs is a time before which collection has deleted all points.
	OldestMs int64 `json:"oldestMs,omitempty"`
	// ExpiredMs is a time before which points may have expired. Unlike KeepFromMs, it never goes back.
	ExpiredMs int64    `json:"expiredMs,omitempty"`
	Thinning  Thinning `json:"thinning,omitzero"`
	// Losses stay until their points would have expired.
	Losses   []Loss   `json:"losses,omitempty"`
	Holds    []Hold   `json:"holds,omitempty"`
	Metadata Metadata `json:"metadata"`
	// FileDefaults are the keys in the coordinator's server.properties that give topic configs their
	// defaults. It is nil if the point does not tell.
	FileDefaults map[string]string `json:"fileDefaults,omitzero"`
	// Committing are the producers whose open transactions count as committed, in ascending order.
	Committing []int64 `json:"committing,omitempty"`
	// Topics are sorted by ID. They lack the topics that a restore was still loading.
	Topics []Topic `json:"topics"`
}

// Writer is the coordinator that has taken a point, and its place in the history of the metadata. It
// lets a copy of the cluster recognize the points of another.
type Writer struct {
	Broker         protocol.NodeID          `json:"broker"`
	BrokerEpoch    protocol.BrokerEpoch     `json:"brokerEpoch"`
	Incarnation    string                   `json:"incarnation"`
	MetadataOffset int64                    `json:"metadataOffset"`
	MetadataEpoch  protocol.ControllerEpoch `json:"metadataEpoch,omitempty"`
	NextProducerID int64                    `json:"nextProducerId"`
}

// Flaw is a reason why a point is not atomic.
type Flaw struct {
	// Topic is the topic that the reason names, if any.
	Topic  string `json:"topic,omitempty"`
	Reason string `json:"reason"`
}

// Hold keeps a point and all later ones from expiring, because it may have the last copy of records.
// The point itself is not thinned out either.
type Hold struct {
	PointMs int64 `json:"pointMs"`
	SinceMs int64 `json:"sinceMs"`
	// Vanished is set if the topic has left the metadata. The hold then ends once a broker confirms
	// the deletion.
	Vanished bool `json:"vanished,omitempty"`
	// Excluded is set if later points lack the topic's records. With neither, the topic has lost committed records.
	Excluded bool   `json:"excluded,omitempty"`
	Topic    string `json:"topic"`
	TopicID  string `json:"topicId"`
}

// Cause says what has happened to the topic.
func (h Hold) Cause() string {
	switch {
	case h.Vanished:
		return "has left the metadata without a confirmed deletion"
	case h.Excluded:
		return "has been excluded from the backup"
	}
	return "has lost committed records"
}

// Topic is the backup of a topic.
type Topic struct {
	ID   string `json:"id"`
	Name string `json:"name"`
	// Excluded is set if only the end offsets are kept (klamm.backup.exclude.topics).
	Excluded bool `json:"excluded,omitempty"`
	// Partitions are in the order of their indexes.
	Partitions []Partition `json:"partitions"`
}

// UUID returns the topic's ID.
func (t *Topic) UUID() protocol.UUID {
	id, _ := protocol.ParseUUID(t.ID) // validate has checked it
	return id
}

// Partition is the backup of a partition.
type Partition struct {
	// Manifest has the offsets from Start up to From, and Extents those from there up to End (exclusive).
	Start         int64      `json:"start,omitempty"`
	From          int64      `json:"from,omitempty"`
	End           int64      `json:"end,omitempty"`
	Manifest      *remote.ID `json:"manifest,omitempty"`
	ManifestBytes int64      `json:"manifestBytes,omitempty"`
	Extents       []Extent   `json:"extents,omitempty"`
	// Behind is set if End is from before the point's time.
	Behind bool `json:"behind,omitempty"`
	// CopiedMs is when a compacted log was last copied as a whole.
	CopiedMs int64 `json:"copiedMs,omitempty"`
}

// Extent is a run of whole batches, or a page that lists such runs.
type Extent struct {
	Range
	// The first batch may begin below Base. Epoch is the leader epoch of the offset before End.
	Base  int64                `json:"base"`
	End   int64                `json:"end"`
	Epoch protocol.LeaderEpoch `json:"epoch,omitempty"`
	// Shared is set if other partitions use the object too. Level counts how often it was merged.
	Shared bool `json:"shared,omitempty"`
	Level  int8 `json:"level,omitempty"`
	// PagedBytes is set for a page, and is the size of the batches that it lists.
	PagedBytes int64 `json:"pagedBytes,omitempty"`
}

// IsPage reports whether the range holds a list of extents.
func (e Extent) IsPage() bool { return e.PagedBytes > 0 }

// Above returns the extents that end above an offset.
func Above(extents []Extent, offset int64) []Extent {
	return slices.Clip(extents[sort.Search(len(extents), func(i int) bool { return extents[i].End > offset }):])
}

// Bytes returns the size of the batches of extents.
func Bytes(extents []Extent) (total int64) {
	for _, e := range extents {
		if e.IsPage() {
			total += e.PagedBytes
		} else {
			total += e.Bytes
		}
	}
	return total
}

// Topic returns the topic with an ID, or nil.
func (p *Point) Topic(id string) *Topic {
	if i, ok := slices.BinarySearchFunc(p.Topics, id, func(t Topic, id string) int { return strings.Compare(t.ID, id) }); ok {
		return &p.Topics[i]
	}
	return nil
}

// Partition returns a partition, which is empty if the point lacks it.
func (p *Point) Partition(topicID string, index int32) Partition {
	if t := p.Topic(topicID); t != nil && int(index) < len(t.Partitions) {
		return t.Partitions[index]
	}
	return Partition{}
}

// Commits reports whether a producer's transaction that is open at a partition's end counts as committed.
func (p *Point) Commits(partition Partition, producerID int64) bool {
	_, listed := slices.BinarySearch(p.Committing, producerID)
	return listed && !partition.Behind
}

func (p *Point) validate() error {
	for i, t := range p.Topics {
		if _, err := protocol.ParseUUID(t.ID); err != nil || (i > 0 && p.Topics[i-1].ID >= t.ID) || len(t.Partitions) == 0 {
			return fmt.Errorf("topic %q has no partitions, or its ID is invalid or out of order", t.Name)
		}
		for index, partition := range t.Partitions {
			if err := partition.validate(); err != nil {
				return fmt.Errorf("partition %d of %q: %w", index, t.Name, err)
			}
		}
	}
	return p.Metadata.Range.validate()
}

func (p Partition) validate() error {
	if p.Start < 0 || p.From < p.Start || p.End < p.From || (p.Manifest == nil && p.From != p.Start) {
		return fmt.Errorf("the offsets %d, %d and %d are out of order", p.Start, p.From, p.End)
	}
	if len(p.Extents) == 0 {
		return nil // it is empty, or compaction has removed all its batches
	}
	return validateExtents(p.Extents, p.From, p.End)
}

// validateExtents checks that extents cover a range without a gap.
func validateExtents(extents []Extent, next, end int64) error {
	for i, e := range extents {
		if err := e.validate(); err != nil {
			return err
		}
		if e.Base > next || (i > 0 && e.Base < next) || e.End <= next {
			return fmt.Errorf("the extent in %s is empty or does not continue at offset %d", e.Object, next)
		}
		next = e.End
	}
	if next != end {
		return fmt.Errorf("the extents end at offset %d, not at %d", next, end)
	}
	return nil
}
