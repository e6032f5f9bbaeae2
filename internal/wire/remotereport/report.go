// Package remotereport defines what a broker tells admin clients about tiered storage.
//
// A DescribeLogDirs request, which needs Describe on the cluster, asks with an empty tagged field.
// The response has a Report on the request's topics as JSON in the same field. Kafka, earlier
// releases and brokers without a bucket send none.
package remotereport

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/internal/wire/problem"
)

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

// Ask marks a request as asking for a Report.
func Ask(tags *kmsg.Tags) { wire.RemoteReport.Set(tags, nil) }

// Asked reports whether a request asks for a Report.
func Asked(tags *kmsg.Tags) bool { return wire.RemoteReport.In(tags) }

// Attach adds the report to a response.
func (r *Report) Attach(tags *kmsg.Tags) {
	text, _ := json.Marshal(r) // numbers and strings always marshal
	wire.RemoteReport.Set(tags, text)
}

// Read returns the report of a response, or nil if it has none.
func Read(tags *kmsg.Tags) (r *Report, err error) {
	if text, ok := wire.RemoteReport.Lookup(tags); ok {
		err = json.Unmarshal(text, &r)
	}
	return r, err
}
