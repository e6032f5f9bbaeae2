package mirror

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/internal/cluster/mirrorgroups"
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
func (s *syncer) passOverTopics(ctx context.Context, d mirrorstate.Definition, c cluster) error {
	img := s.image.Load()
	unlisted, deletionsErr := s.followDeletions(ctx, img, c)
	creates := mirrorstate.Creator(img, d)
	var wanted []*kmsg.MetadataResponseTopic
	var failures []error
	for _, name := range slices.Sorted(maps.Keys(c.topics)) {
		state := mirrorstate.TopicOf(img, name)
		t, err := c.topic(name, state.SourceID)
		_, exists := img.Topic(name)
		isNew := !exists && !c.topics[name].IsInternal && creates(name)
		switch {
		case err != nil && isNew && !errors.Is(err, errTopicMissing):
			failures = append(failures, topicErrorf(name, "create the topic %.250s: %w", name, err))
		case err != nil: // the partitions of a mirrored topic report it
		case state.Mirror == s.name && state.State == mirrorstate.Mirroring, isNew && len(t.Partitions) > 0:
			wanted = append(wanted, t)
		}
	}
	for topics := range slices.Chunk(wanted, topicsPerRequest) {
		failures = append(failures, s.follow(ctx, img, d, topics)...)
	}
	failures = slices.DeleteFunc(failures, func(err error) bool { return err == nil })
	uncreated, refusals := splitFailures(img, failures)
	refusals = append(unlisted, refusals...)
	reportErr := s.reportLeftBehind(ctx, img, d, c, problemsOf(uncreated), problemsOf(refusals))
	return cmp.Or(cmp.Or(slices.Concat(uncreated, unlisted, failures)...), deletionsErr, reportErr)
}

// splitFailures returns the failures of the topics that do not exist here, and the refusals that concern the others.
// The remaining failures are temporary, or concern the whole source.
func splitFailures(img *metadata.Image, failures []error) (uncreated, refusals []error) {
	for _, err := range failures {
		topic := problemOf(err).Topic
		_, exists := img.Topic(topic)
		switch _, isRefusal := errors.AsType[protocol.Error](err); {
		case topic == "":
		case !exists:
			uncreated = append(uncreated, err)
		case isRefusal:
			refusals = append(refusals, err)
		}
	}
	return uncreated, refusals
}

// follow brings some topics up to date, and returns the results. One that fails does not delay the others.
func (s *syncer) follow(ctx context.Context, img *metadata.Image, d mirrorstate.Definition, topics []*kmsg.MetadataResponseTopic) []error {
	configs, results, err := s.describeConfigs(ctx, d, topics)
	results = append(results, err)
	var missing []kmsg.CreateTopicsRequestTopic
	partitions := 0
	for _, t := range topics {
		local, exists := img.Topic(*t.Topic)
		values, known := configs[*t.Topic]
		if exists {
			results = append(results, s.addPartitions(ctx, local, len(t.Partitions)), s.copyConfigs(ctx, img, local, values.Copied))
			continue
		}
		if err != nil {
			results = append(results, topicErrorf(*t.Topic, "read the configs of %.250s: %w", *t.Topic, err))
		}
		if !known {
			continue // with this cluster's defaults, compaction could remove what the source keeps
		}
		partitions += len(t.Partitions)
		if partitions > partitionsPerRequest {
			results = append(results, s.create(ctx, missing)...)
			missing, partitions = nil, len(t.Partitions)
		}
		missing = append(missing, s.newTopic(t, values))
	}
	return append(results, s.create(ctx, missing)...)
}

// describeConfigs returns the configs of the topics that the source describes, and the errors of the others.
func (s *syncer) describeConfigs(ctx context.Context, d mirrorstate.Definition, topics []*kmsg.MetadataResponseTopic) (map[string]mirrorstate.TopicConfigs, []error, error) {
	req, keys := kmsg.NewPtrDescribeConfigsRequest(), mirrorstate.ConfigsToRead()
	for _, t := range topics {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: *t.Topic, ConfigNames: keys})
	}
	var resp *kmsg.DescribeConfigsResponse
	err := s.source.with(ctx, s.source.seed, func(conn peer.Conn) (err error) {
		resp, err = request[*kmsg.DescribeConfigsResponse](ctx, conn, req)
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	configs := make(map[string]mirrorstate.TopicConfigs)
	var failures []error
	for _, r := range resp.Resources {
		switch code := protocol.Error(r.ErrorCode); {
		case code == protocol.None:
			configs[r.ResourceName] = d.Translate(r.Configs)
		case code == protocol.ErrUnknownTopicOrPartition && mirrorstate.IsMirrored(s.image.Load(), r.ResourceName):
			// The source has deleted the topic during this pass. The next pass confirms that.
		default:
			failures = append(failures, topicErrorf(r.ResourceName, "read the configs of %.250s: %w", r.ResourceName, refusedBySource(code)))
		}
	}
	return configs, failures, nil
}

func (s *syncer) newTopic(t *kmsg.MetadataResponseTopic, configs mirrorstate.TopicConfigs) kmsg.CreateTopicsRequestTopic {
	topic, values := kmsg.CreateTopicsRequestTopic{Topic: *t.Topic, NumPartitions: int32(len(t.Partitions)), ReplicationFactor: -1}, configs.Initial()
	for _, name := range slices.Sorted(maps.Keys(values)) {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: new(values[name])})
	}
	wire.Mirror.Set(&topic.UnknownTags, mirrorstate.Encode(mirrorstate.NewTopic{
		Topic:  mirrorstate.Topic{Mirror: s.name, SourceID: idOf(t), StartMs: s.cfg.Now().UnixMilli(), State: mirrorstate.Mirroring},
		Source: mirrorstate.ReplicationOf(t, configs.MinISR),
	}))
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

func (s *syncer) create(ctx context.Context, topics []kmsg.CreateTopicsRequestTopic) (failures []error) {
	if len(topics) == 0 {
		return nil
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics, req.TimeoutMillis = topics, int32(requestTimeout.Milliseconds())
	resp, err := toController[*kmsg.CreateTopicsResponse](ctx, s.mirror, req)
	if err != nil {
		for _, t := range topics {
			failures = append(failures, topicErrorf(t.Topic, "create the topic %s: %w", t.Topic, err))
		}
		return failures
	}
	for _, t := range resp.Topics {
		switch err := peer.ErrorOf(t.ErrorCode, t.ErrorMessage); {
		case err == nil:
			s.log.Info().Str("topic", t.Topic).Msg("created a mirrored topic")
		case !errors.Is(err, protocol.ErrTopicAlreadyExists): // the next pass finds out whose it is
			failures = append(failures, topicErrorf(t.Topic, "create the topic %s: %w", t.Topic, err))
		}
	}
	return failures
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
		return topicErrorf(local.Name, "add partitions to %s: %w", local.Name, err)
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
		return topicErrorf(local.Name, "copy the configs of %s: %w", local.Name, err)
	}
	return nil
}

// finishRecopies gives each new copy the positions of the groups that had moved to the one before.
func (s *syncer) finishRecopies(ctx context.Context) error {
	img := s.image.Load()
	_, names := mirrorstate.RecordedTopics(img, s.name)
	var failed firstError
	for _, name := range names {
		recopy, _ := mirrorstate.FindRecopy(img, s.name, name)
		t, exists := img.Topic(name)
		state := mirrorstate.TopicOf(img, name)
		if !exists || t.ID.String() == recopy.ReplacedID || state.Mirror != s.name {
			continue
		}
		var err error
		if len(recopy.Positions) > 0 && state.SourceID == recopy.SourceID && state.IsCopying() {
			err = s.restorePositions(ctx, img, t, recopy.Positions)
		}
		if err == nil {
			err = s.send(ctx, mirrorstate.Change{EndRecopy: &mirrorstate.Recopy{Topic: name, ReplacedID: recopy.ReplacedID}})
		}
		if err != nil {
			failed.add(topicErrorf(name, "give the new copy of %s the positions of its groups: %w", name, err))
		}
	}
	return failed.err
}

func (s *syncer) restorePositions(ctx context.Context, img *metadata.Image, t *metadata.Topic, encoded json.RawMessage) error {
	var positions []mirrorgroups.Position
	if err := json.Unmarshal(encoded, &positions); err != nil {
		return err
	}
	var changes []mirrorgroups.Change
	for _, p := range positions {
		if _, exists := t.Partition(p.Partition); exists {
			changes = append(changes, mirrorgroups.Change{Action: mirrorgroups.Restore, Position: p})
		}
	}
	local := s.localCluster(img)
	return mirrorgroups.ReadLocal(ctx, local, mirrorgroups.TopicIDs{t.Name: t.ID.String()}).Write(ctx, local, changes)
}
