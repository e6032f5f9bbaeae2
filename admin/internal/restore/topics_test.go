package restore

import (
	"context"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/metadata"
)

// partitionCounts records the sizes that requests give to a topic.
type partitionCounts []int32

func (c *partitionCounts) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	switch req := req.(type) {
	case *kmsg.CreateTopicsRequest:
		*c = append(*c, req.Topics[0].NumPartitions)
	case *kmsg.CreatePartitionsRequest:
		*c = append(*c, req.Topics[0].Count)
	}
	return req.ResponseKind(), nil
}

func TestWideTopicIsCreatedInSteps(t *testing.T) {
	var counts partitionCounts
	topic := &Topic{Name: "wide", Partitions: 20_001, backup: new(point.Topic)}
	p := &Plan{Topics: []*Topic{topic}, cluster: Cluster{Requestor: &counts}, point: &point.Point{ID: point.ID{TimeMs: 1}}}
	err := p.createTopics(t.Context(), p.Topics, metadata.RestoreLoading, false)
	for i := 0; i < 3 && err == nil; i++ {
		e := &existing{origin: p.origin(topic, metadata.RestoreLoading)}
		e.Partitions = make([]kmsg.MetadataResponseTopicPartition, slices.Max(counts))
		err = p.growTopics(t.Context(), &view{topics: map[string]*existing{"wide": e}})
	}
	if want := (partitionCounts{10_000, 20_000, 20_001}); err != nil || !slices.Equal(counts, want) {
		t.Errorf("got %v and %v, want %v", counts, err, want)
	}
}
