package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// followDeletions marks the copies of the topics that the source has deleted, which stops their partitions. It removes
// the mark if the source lists the name again. The partitions then continue, or report that it is another topic.
//
// It returns an error for each topic that the source does not list, but may still have.
func (s *syncer) followDeletions(ctx context.Context, img *metadata.Image, c cluster) (unlisted []error, _ error) {
	known := s.deleted
	s.deleted = make(map[protocol.UUID]bool)
	var changes []mirrorstate.TopicChange
	var missing []string
	for t, state := range mirrorstate.Topics(img) {
		if state.Mirror != s.name || !state.IsCopying() {
			continue
		}
		_, err := c.topic(t.Name, state.SourceID)
		switch isMissing := errors.Is(err, errTopicMissing); {
		case isMissing && state.SourceDeleted:
			s.deleted[t.ID] = true
		case isMissing:
			missing = append(missing, t.Name)
		case state.SourceDeleted:
			changes = append(changes, mirrorstate.TopicChange{ID: t.ID.String(), SourceDeleted: new(false)})
		}
	}
	doubts := s.source.confirmDeletions(ctx, missing)
	for _, name := range missing {
		if err := doubts[name]; err != nil {
			unlisted = append(unlisted, topicErrorf(name, "the source no longer lists the topic %s, but may still have it: %w", name, err))
			continue
		}
		t, _ := img.Topic(name)
		s.deleted[t.ID] = true
		changes = append(changes, mirrorstate.TopicChange{ID: t.ID.String(), SourceDeleted: new(true)})
		if !known[t.ID] { // a controller of release 6dcfe76d does not store the mark
			s.log.Info().Str("topic", name).Msg("the source has deleted a mirrored topic; keeping its copy")
		}
	}
	var failed firstError
	for batch := range slices.Chunk(changes, mirrorstate.MaxChangeItems) {
		failed.add(s.change(ctx, batch...))
	}
	return unlisted, failed.err
}

// confirmDeletions asks every broker of the source for some topics by name. For each topic whose deletion is not
// certain, it returns the reason.
//
// The list of all topics is no evidence. It omits a topic that the user may not describe, for which a request by name
// gets TOPIC_AUTHORIZATION_FAILED. It also comes from one broker, whose metadata may be older than the topic.
//
// Half of the brokers must respond, and none may contradict. A deletion that needed them all would let one unreachable
// broker stop the copy of all group offsets, although a wrong mark deletes nothing, and is removed again.
func (s *source) confirmDeletions(ctx context.Context, names []string) (doubts map[string]error) {
	doubts = make(map[string]error)
	responses, silence := 0, errors.New("it lists no broker")
	for _, address := range slices.Sorted(maps.Values(s.brokers)) {
		if len(doubts) == len(names) {
			return doubts
		}
		got, err := s.describeAt(ctx, address, names)
		if err != nil {
			silence = err
			continue
		}
		responses++
		for _, name := range names {
			switch _, err := got.topic(name, ""); {
			case doubts[name] != nil:
			case err == nil:
				doubts[name] = fmt.Errorf("its broker at %s lists the topic", address)
			case !errors.Is(err, errTopicMissing):
				doubts[name] = err
			}
		}
	}
	if responses == 0 || 2*responses < len(s.brokers) {
		for _, name := range names {
			doubts[name] = cmp.Or(doubts[name], silence)
		}
	}
	return doubts
}
