// Package remotereport defines what a broker tells admin clients about tiered storage.
package remotereport

import (
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/internal/wire/problem"
)

// Call asks for a Report on the topics that its carrier names. A broker without a bucket ignores it.
var Call = wire.Call[wire.Empty, Report]{Route: wire.DescribeRemote}

// Report names only topics that the principal may describe.
type Report struct {
	Broker int32  `json:"broker"`
	URL    string `json:"url"`
	// StoreID is empty until the first topic is tiered.
	StoreID string `json:"storeId,omitempty"`
	// Topics are the tiered topics in the metadata. HiddenTopics counts those that are left out.
	Topics       []Topic `json:"topics,omitempty"`
	HiddenTopics int     `json:"hiddenTopics,omitempty"`
	// Partitions are those that the broker leads.
	Partitions []Partition       `json:"partitions,omitempty"`
	Problems   []problem.Problem `json:"problems,omitempty"`
	// Backup is nil unless the broker is configured for one.
	Backup *Backup `json:"backup,omitempty"`
	// Restores are the topics in the metadata that have an origin.
	Restores []Restore `json:"restores,omitempty"`
}

// Topic is a tiered topic.
type Topic struct {
	Name       string  `json:"name"`
	ID         string  `json:"id"`
	Partitions []int32 `json:"partitions"`
}

// Partition is a tiered partition as its leader sees it. Unknown numbers are -1.
type Partition struct {
	Topic       string `json:"topic"`
	TopicID     string `json:"topicId"`
	Partition   int32  `json:"partition"`
	Leader      int32  `json:"leader"`
	LeaderEpoch int32  `json:"leaderEpoch"`

	// The bucket has the offsets from LogStartOffset up to RemoteEndOffset, and the leader those from
	// LocalStartOffset up to LogEndOffset. Both ends are exclusive.
	LogStartOffset   int64 `json:"logStartOffset"`
	RemoteEndOffset  int64 `json:"remoteEndOffset"`
	LocalStartOffset int64 `json:"localStartOffset"`
	LogEndOffset     int64 `json:"logEndOffset"`

	LocalBytes     int64 `json:"localBytes"`
	RemoteBytes    int64 `json:"remoteBytes"`
	RemoteSegments int64 `json:"remoteSegments"`
	// LagBytes and LagSegments count the closed segments that are not uploaded yet.
	LagBytes    int64 `json:"lagBytes"`
	LagSegments int64 `json:"lagSegments"`
	// Error is why the leader's tasks fail although the bucket is available.
	Error string `json:"error,omitempty"`
}

// Unknown returns a partition of the topic of which nothing else is known.
func (t Topic) Unknown(index int32) Partition {
	return Partition{
		Topic: t.Name, TopicID: t.ID, Partition: index, Leader: -1, LeaderEpoch: -1,
		LogStartOffset: -1, RemoteEndOffset: -1, LocalStartOffset: -1, LogEndOffset: -1,
		LocalBytes: -1, RemoteBytes: -1, RemoteSegments: -1, LagBytes: -1, LagSegments: -1,
	}
}
