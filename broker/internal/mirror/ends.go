package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// sourceEnds are high watermarks of the source. A topic that the source has deleted is in neither map.
type sourceEnds struct {
	// byTopic has each topic's ends by partition, and failed says why a topic has none.
	byTopic map[string][]int64
	failed  map[string]error
}

// readRunningEnds reads the ends of the topics that are being copied.
func (s *syncer) readRunningEnds(ctx context.Context, copies []copiedTopic) (sourceEnds, error) {
	names := make([]string, len(copies))
	for i, t := range copies {
		names[i] = t.Name
	}
	c, err := s.source.describe(ctx, names)
	if err != nil {
		return sourceEnds{}, err
	}
	var topics []*kmsg.MetadataResponseTopic
	refused := make(map[string]error)
	for _, local := range copies {
		switch t, err := c.topic(local.Name, local.state.SourceID); {
		case err == nil:
			topics = append(topics, t)
		case !errors.Is(err, errTopicGone), errors.Is(err, errTopicMissing): // its deletion is not confirmed
			refused[local.Name] = topicErrorf(local.Name, "%s: %w", local.Name, err)
		}
	}
	ends := s.readEnds(ctx, c, topics)
	maps.Copy(ends.failed, refused)
	topics = slices.DeleteFunc(topics, func(t *kmsg.MetadataResponseTopic) bool { return ends.failed[*t.Topic] != nil })
	return ends, s.source.checkWithOtherBrokers(ctx, topics)
}

// readEnds reads the ends of all partitions of some topics. A partition without a leader costs only its own topic.
func (s *syncer) readEnds(ctx context.Context, c cluster, topics []*kmsg.MetadataResponseTopic) sourceEnds {
	ends := sourceEnds{make(map[string][]int64), make(map[string]error)}
	queries := make(map[string][]offsetQuery)
	for _, t := range topics {
		ends.byTopic[*t.Topic] = make([]int64, len(t.Partitions))
		for index := range int32(len(t.Partitions)) {
			tp := protocol.TopicPartition{Topic: *t.Topic, Partition: index}
			if to, err := s.source.routeOf(c, t, index); err != nil {
				ends.failed[tp.Topic] = topicErrorf(tp.Topic, "%s: %w", tp, err)
			} else {
				queries[to.address] = append(queries[to.address], offsetQuery{tp, to.epoch})
			}
		}
	}
	for _, address := range slices.Sorted(maps.Keys(queries)) {
		var offsets map[protocol.TopicPartition]int64
		err := s.source.with(ctx, address, func(conn peer.Conn) (err error) {
			offsets, err = listOffsets(ctx, conn, latest, queries[address])
			return err
		})
		for _, q := range queries[address] {
			ends.byTopic[q.Topic][q.Partition] = offsets[q.TopicPartition]
			if err != nil {
				ends.failed[q.Topic] = err
			}
		}
	}
	for topic := range ends.failed {
		delete(ends.byTopic, topic)
	}
	return ends
}

// lacks reports whether the source has deleted a topic.
func (e sourceEnds) lacks(topic string) bool {
	return e.byTopic[topic] == nil && e.failed[topic] == nil
}

// hasLost reports whether the source no longer has the records up to a topic's earlier ends, because it has
// deleted the topic or has truncated a log.
func (e sourceEnds) hasLost(topic string, earlier []int64) bool {
	now := e.byTopic[topic]
	for partition, end := range earlier {
		if e.failed[topic] == nil && (partition >= len(now) || now[partition] < end) {
			return true
		}
	}
	return false
}

// whyBehind names a partition of a topic that lacks stable records below its end, or returns "".
func whyBehind(img *metadata.Image, topic string, state mirrorstate.Topic, ends []int64, leaders leaderReports) string {
	if state.FailingOver {
		return fmt.Sprintf("the failover of %s has not ended", topic)
	}
	for index, end := range ends {
		tp := protocol.TopicPartition{Topic: topic, Partition: int32(index)}
		_, exists := img.Partition(tp)
		switch p, known := leaders[tp]; {
		case mirrorstate.Stopped.Of(img, topic, tp.Partition) != "":
		case !exists && end == 0:
		case !exists:
			return fmt.Sprintf("%s has records on the source, but has not been created here", tp)
		case !known:
			return fmt.Sprintf("%s has no leader here", tp)
		case p.LogEndOffset < end:
			return fmt.Sprintf("%s has been copied up to offset %d of %d", tp, p.LogEndOffset, end)
		case p.LastStableOffset < end && p.OpenTransactions > 0:
			return fmt.Sprintf("%s has an open transaction at offset %d, which must end on the source", tp, p.LastStableOffset)
		case p.LastStableOffset < end:
			return fmt.Sprintf("%s is not replicated beyond offset %d", tp, p.LastStableOffset)
		case !p.Checked && state.State == mirrorstate.Mirroring:
			return fmt.Sprintf("%s has not been compared with the source yet", tp)
		}
	}
	return ""
}
