package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

const (
	// topicsPerRequest limits a DescribeConfigs or CreateTopics request, and partitionsPerRequest the latter.
	topicsPerRequest     = 200
	partitionsPerRequest = 5000
)

// passOverTopics creates the topics that match, and follows the partitions and configs of the others.
func (s *syncer) passOverTopics(ctx context.Context, d mirrorstate.Definition) {
	beganMs := s.cfg.Now().UnixMilli()
	c, err := s.source.describe(ctx, nil)
	if err != nil {
		s.note(ctx, &s.topicsFailure, err)
		return
	}
	matches, _ := mirrorstate.Matcher(d.Topics) // the controller has checked it
	img := s.image.Load()
	var wanted []*kmsg.MetadataResponseTopic
	var conflicts []string
	for _, name := range slices.Sorted(maps.Keys(c.topics)) {
		state := mirrorstate.TopicOf(img, name)
		t, err := c.topic(name, state.SourceID)
		_, exists := img.Topic(name)
		switch {
		case state.Mirror == s.name:
			if err == nil && state.State == mirrorstate.Mirroring { // the partitions report any error
				wanted = append(wanted, t)
			}
		case c.topics[name].IsInternal || mirrorstate.IsInternal(name) || !matches(name):
		case exists:
			conflicts = appendListed(conflicts, name)
		case err == nil && len(t.Partitions) > 0:
			wanted = append(wanted, t)
		}
	}
	var failed firstError
	for topics := range slices.Chunk(wanted, topicsPerRequest) {
		failed.add(s.follow(ctx, img, topics))
	}
	late, err := s.findLateWrites(ctx, img, c)
	failed.add(err)
	s.note(ctx, &s.topicsFailure, failed.err)
	s.update(func(r *mirrorstate.SyncReport) {
		r.Conflicts = conflicts
		if err == nil {
			r.LateWrites = late
		}
		if failed.err == nil {
			r.TopicsMs = beganMs
		}
	})
}

// follow brings some topics up to date. One that fails does not delay the others.
func (s *syncer) follow(ctx context.Context, img *metadata.Image, topics []*kmsg.MetadataResponseTopic) error {
	configs, err := s.describeConfigs(ctx, topics)
	failed := firstError{err}
	var missing []kmsg.CreateTopicsRequestTopic
	partitions := 0
	for _, t := range topics {
		local, exists := img.Topic(*t.Topic)
		values, known := configs[*t.Topic]
		if exists {
			failed.add(s.addPartitions(ctx, local, len(t.Partitions)))
			failed.add(s.copyConfigs(ctx, img, local, values))
			continue
		}
		if !known {
			continue // with this cluster's defaults, compaction could remove what the source keeps
		}
		partitions += len(t.Partitions)
		if partitions > partitionsPerRequest {
			failed.add(s.create(ctx, missing))
			missing, partitions = nil, len(t.Partitions)
		}
		missing = append(missing, s.newTopic(t, values))
	}
	failed.add(s.create(ctx, missing))
	return failed.err
}

// describeConfigs returns the effective values of the copied configs, for the topics that the source describes.
func (s *syncer) describeConfigs(ctx context.Context, topics []*kmsg.MetadataResponseTopic) (map[string]map[string]string, error) {
	req, copied := kmsg.NewPtrDescribeConfigsRequest(), mirrorstate.CopiedConfigs()
	for _, t := range topics {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: *t.Topic, ConfigNames: copied})
	}
	configs := make(map[string]map[string]string)
	var failed firstError
	failed.add(s.source.with(ctx, s.source.seed, func(conn peer.Conn) error {
		resp, err := request[*kmsg.DescribeConfigsResponse](ctx, conn, req)
		if err != nil {
			return err
		}
		for _, r := range resp.Resources {
			if code := protocol.Error(r.ErrorCode); code != protocol.None {
				failed.add(fmt.Errorf("read the configs of %.250s: %w", r.ResourceName, refusedBySource(code)))
				continue
			}
			configs[r.ResourceName] = make(map[string]string)
			for _, c := range r.Configs {
				if c.Value != nil && slices.Contains(copied, c.Name) {
					configs[r.ResourceName][c.Name] = *c.Value
				}
			}
		}
		return nil
	}))
	return configs, failed.err
}

func (s *syncer) newTopic(t *kmsg.MetadataResponseTopic, configs map[string]string) kmsg.CreateTopicsRequestTopic {
	topic := kmsg.CreateTopicsRequestTopic{Topic: *t.Topic, NumPartitions: int32(len(t.Partitions)), ReplicationFactor: -1}
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: new(configs[name])})
	}
	state := mirrorstate.Topic{Mirror: s.name, SourceID: idOf(t), StartMs: s.cfg.Now().UnixMilli(), State: mirrorstate.Mirroring}
	wire.Mirror.Set(&topic.UnknownTags, mirrorstate.Encode(state))
	return topic
}

// toController sends a request to the active controller.
func toController[R kmsg.Response](ctx context.Context, m *mirror, req kmsg.Request) (none R, _ error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	resp, err := m.cfg.Controller.Do(ctx, req)
	if err != nil {
		return none, fmt.Errorf("%s to the controller: %w", kmsg.NameForKey(req.Key()), err)
	}
	return resp.(R), nil
}

func (s *syncer) create(ctx context.Context, topics []kmsg.CreateTopicsRequestTopic) error {
	if len(topics) == 0 {
		return nil
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics, req.TimeoutMillis = topics, int32(requestTimeout.Milliseconds())
	resp, err := toController[*kmsg.CreateTopicsResponse](ctx, s.mirror, req)
	if err != nil {
		return err
	}
	var failed firstError
	for _, t := range resp.Topics {
		switch err := peer.ErrorOf(t.ErrorCode, t.ErrorMessage); {
		case err == nil:
			s.log.Info().Str("topic", t.Topic).Msg("created a mirrored topic")
		case !errors.Is(err, protocol.ErrTopicAlreadyExists): // the next pass finds out whose it is
			failed.add(fmt.Errorf("create the topic %s: %w", t.Topic, err))
		}
	}
	return failed.err
}

func (s *syncer) addPartitions(ctx context.Context, local *metadata.Topic, count int) error {
	if count <= local.NumPartitions() {
		return nil
	}
	req := kmsg.NewPtrCreatePartitionsRequest()
	req.Topics, req.TimeoutMillis = []kmsg.CreatePartitionsRequestTopic{{Topic: local.Name, Count: int32(count)}}, int32(requestTimeout.Milliseconds())
	wire.Mirror.Set(&req.Topics[0].UnknownTags, local.ID[:])
	resp, err := toController[*kmsg.CreatePartitionsResponse](ctx, s.mirror, req)
	if err == nil && len(resp.Topics) == 0 {
		err = errNoResult
	} else if err == nil {
		err = peer.ErrorOf(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
	}
	if err != nil {
		return fmt.Errorf("add partitions to %s: %w", local.Name, err)
	}
	return nil
}

func (s *syncer) copyConfigs(ctx context.Context, img *metadata.Image, local *metadata.Topic, values map[string]string) error {
	maps.DeleteFunc(values, func(name, value string) bool {
		own, set := img.Config(metadata.Resource{Type: metadata.ResourceTopic, Name: local.Name}, name)
		return set && own == value
	})
	if len(values) == 0 {
		return nil
	}
	if err := s.change(ctx, mirrorstate.TopicChange{ID: local.ID.String(), Configs: values}); err != nil {
		return fmt.Errorf("copy the configs of %s: %w", local.Name, err)
	}
	return nil
}

// findLateWrites names the partitions of promoted topics that have more on the source than was copied. klamm
// cannot keep producers from writing there.
func (s *syncer) findLateWrites(ctx context.Context, img *metadata.Image, c cluster) (late []string, _ error) {
	var topics []*kmsg.MetadataResponseTopic
	for t, state := range mirrorstate.Topics(img) {
		if state.Mirror != s.name || state.State != mirrorstate.Promoted {
			continue
		}
		if theirs, err := c.topic(t.Name, state.SourceID); err == nil {
			topics = append(topics, theirs)
		}
	}
	ends, err := s.readEnds(ctx, c, topics)
	for _, tp := range slices.SortedFunc(maps.Keys(ends), protocol.TopicPartition.Compare) {
		copied, _ := strconv.ParseInt(mirrorstate.End.Of(img, tp.Topic, tp.Partition), 10, 64) // a partition that was added later has none
		if ends[tp] > copied {
			late = appendListed(late, fmt.Sprintf("%s has the offsets %d to %d only on the source", tp, copied, ends[tp]-1))
		}
	}
	return late, err
}

// readEnds returns the source's high watermarks of all partitions of some topics.
func (s *syncer) readEnds(ctx context.Context, c cluster, topics []*kmsg.MetadataResponseTopic) (map[protocol.TopicPartition]int64, error) {
	queries := make(map[string][]offsetQuery)
	for _, t := range topics {
		for index := range int32(len(t.Partitions)) {
			tp := protocol.TopicPartition{Topic: *t.Topic, Partition: index}
			to, err := s.source.routeOf(c, t, index)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", tp, err)
			}
			queries[to.address] = append(queries[to.address], offsetQuery{tp, to.epoch})
		}
	}
	ends := make(map[protocol.TopicPartition]int64)
	for _, address := range slices.Sorted(maps.Keys(queries)) {
		err := s.source.with(ctx, address, func(conn peer.Conn) error {
			part, err := listOffsets(ctx, conn, latest, queries[address])
			maps.Copy(ends, part)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return ends, nil
}
