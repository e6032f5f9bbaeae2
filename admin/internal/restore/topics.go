package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/cluster/ownfeature"
	"github.com/klamm/klamm/internal/cluster/policy"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// maxRecordsPerRequest keeps CreateTopics well below the controller's limit for one operation.
const maxRecordsPerRequest = 2000

// maxNewPartitions is how many partitions the controller creates for one request.
const maxNewPartitions = 10_000

// State is how far a topic has come: absent, loading or serving.
type State string

const (
	absent  State = "absent"
	loading State = "loading"
	serving State = "serving"
)

// Step says what the restore of a topic in this state does next.
func (s State) Step() string {
	switch s {
	case absent:
		return "starts"
	case loading:
		return "continues"
	}
	return "is done"
}

// Topic is a topic of a plan.
type Topic struct {
	Name string `json:"name"`
	// Source and SourceID name the topic in the backup.
	Source     string `json:"source"`
	SourceID   string `json:"sourceId"`
	State      State  `json:"state"`
	Partitions int    `json:"partitions"`
	Replicas   int    `json:"replicas"`
	// Offsets counts those between the start and the end of all partitions.
	Offsets int64 `json:"offsets"`
	// Bytes is the size of one replica of each partition, of which TieredBytes are in tiered segments.
	Bytes       int64 `json:"bytes"`
	TieredBytes int64 `json:"tieredBytes"`
	// Excluded is set if the backup has only the end offsets.
	Excluded bool `json:"excluded"`
	// Configs are set for a topic that the plan creates.
	Configs map[string]string `json:"configs,omitempty"`
	// KeptDefaults are those of the Configs that were defaults of the source, and differ from the target's.
	KeptDefaults map[string]string `json:"keptDefaults,omitempty"`
	// MissingOffsets counts the offsets of the topic's gaps. Plan.Missing lists them, unless the topic already serves.
	MissingOffsets int64 `json:"missingOffsets"`

	accepted int64 // MissingOffsets when the topic was created
	// loadedGaps has the gaps of the partitions whose leaders have listed them.
	loadedGaps map[int32][]point.Gap
	backup     *point.Topic
	id         protocol.UUID     // in the target, once it is known
	effective  map[string]string // Configs with the target's defaults
}

// salvaged reports whether the leaders skip missing and damaged objects.
func (t *Topic) salvaged() bool { return t.accepted > 0 }

// Borrows reports whether the topic may serve from the backup's segments until its restore is done.
func (t *Topic) Borrows() bool {
	tiered, known := t.effective["remote.storage.enable"]
	return t.TieredBytes > 0 && !t.salvaged() && (!known || strings.EqualFold(strings.TrimSpace(tiered), "true"))
}

func (p *Plan) topicsIn(states ...State) []*Topic {
	return slices.DeleteFunc(slices.Clone(p.Topics), func(t *Topic) bool { return !slices.Contains(states, t.State) })
}

func (p *Plan) origin(t *Topic, state metadata.RestoreState) metadata.Origin {
	return metadata.Origin{Store: p.store.Backup.ID, Topic: t.backup.UUID(), Point: p.point.ID.OriginName(t.accepted), State: state, SinceMs: time.Now().UnixMilli()}
}

// recognize takes the state of the cluster's topic, if that belongs to this restore.
func (p *Plan) recognize(t *Topic, e *existing) bool {
	id, accepted, err := point.ParseOrigin(e.origin.Point)
	if err != nil || id != p.point.ID || e.origin.Store != p.store.Backup.ID || e.origin.Topic != t.backup.UUID() {
		return false
	}
	t.id, t.accepted = e.TopicID, accepted
	if e.origin.State != metadata.RestoreLoading {
		t.State = serving
	} else if t.State == absent {
		t.State = loading
	}
	return true
}

func (p *Plan) planTopics(v *view) error {
	var taken, capped, excluded, unfinished []string
	for described := range p.image.Topics() {
		source := p.point.Topic(described.ID.String())
		if !p.options.selects(described.Name) {
			continue
		} else if source == nil {
			unfinished = append(unfinished, described.Name)
			continue
		}
		t := p.newTopic(source, described)
		e := v.topics[t.Name]
		if e != nil && len(e.Partitions) > 0 {
			t.Replicas = len(e.Partitions[0].Replicas)
		} else if t.Replicas > len(v.brokers) {
			t.Replicas, capped = len(v.brokers), append(capped, t.Name)
		}
		if t.Excluded {
			excluded = append(excluded, t.Source)
		}
		if e == nil {
			t.Configs = p.configsOf(t.Source)
		} else if !p.recognize(t, e) {
			taken = append(taken, describeTaken(t.Name, e.origin))
		}
		p.Topics = append(p.Topics, t)
	}
	if len(taken) > 0 {
		refusal := fmt.Sprintf("a restore never overwrites a topic, and these exist: %s; delete them, or restore under another name with --topic and --as", grammar.Some(taken))
		// If a client has created a deleted topic again, the point has the new one, and the operator wants the one before.
		return errors.New(strings.Join(append([]string{refusal}, p.namesakes...), "\n"))
	}
	var skipped []string
	for _, name := range p.options.SkipTopics {
		if _, exists := p.image.Topic(name); exists && !protocol.IsInternalTopic(name) {
			skipped = append(skipped, name)
		} else {
			p.warnf("--skip-topic %q has no effect, because the point has no such topic to restore", name)
		}
	}
	if len(skipped) > 0 {
		p.omitf("the topics %s, and the groups' positions in them (--skip-topic)", grammar.Some(skipped))
	}
	switch {
	case len(p.Topics) > 0:
	case len(skipped) > 0:
		return errors.New("nothing would be restored, because --skip-topic leaves out all topics")
	case !p.store.Own:
		return fmt.Errorf("nothing would be restored, because store %s has no topic at %s; use --topic or --at for deleted topics, or --store for another cluster's backup", p.Store, grammar.FormatTime(p.PointMs))
	default:
		return fmt.Errorf("store %s is this cluster's own, and has no topic at %s; use --topic or --at for deleted topics, or klamm.remote.source.url for a backup in another bucket", p.Store, grammar.FormatTime(p.PointMs))
	}
	if len(capped) > 0 {
		p.warnf("the cluster has %d running broker(s), so these topics get fewer replicas than they had: %s", len(v.brokers), grammar.Some(capped))
	}
	if len(excluded) > 0 {
		p.warnf("these topics come back without records, because klamm.backup.exclude.topics matched them: %s", grammar.Some(excluded))
	}
	if len(unfinished) > 0 {
		p.omitf("topics that another restore was still loading: %s", grammar.Some(unfinished))
	}
	if p.Continues && len(p.options.Configs) > 0 {
		p.warnf("--topic-config does not change the topics that an earlier run has created; use klamm config set")
	}
	return nil
}

func describeTaken(name string, origin metadata.Origin) string {
	if id, _, err := point.ParseOrigin(origin.Point); err == nil {
		return fmt.Sprintf("%s (from the point of %s in store %s)", name, grammar.FormatTime(id.TimeMs), origin.Store)
	}
	return name
}

func (p *Plan) newTopic(source *point.Topic, described *metadata.Topic) *Topic {
	t := &Topic{
		Name: cmp.Or(p.options.As, source.Name), Source: source.Name, SourceID: source.ID, State: absent,
		Partitions: len(source.Partitions), Excluded: source.Excluded, backup: source,
	}
	for partition := range described.Partitions() {
		t.Replicas = max(t.Replicas, len(partition.Replicas)-len(partition.RemovingReplicas))
	}
	for _, partition := range source.Partitions {
		t.Bytes += partition.ManifestBytes + point.Bytes(partition.Extents)
		t.Offsets += partition.End - partition.Start
		t.TieredBytes += partition.ManifestBytes
	}
	return t
}

// configsOf returns a topic's configs without those that refer to the old cluster.
func (p *Plan) configsOf(topic string) map[string]string {
	res := metadata.Resource{Type: metadata.ResourceTopic, Name: topic}
	configs := maps.Collect(p.image.Configs(res))
	maps.DeleteFunc(configs, func(name, value string) bool {
		return ownfeature.IsState(res, name) ||
			(strings.HasSuffix(name, ".replication.throttled.replicas") && strings.Contains(value, ":"))
	})
	maps.Copy(configs, p.options.Configs)
	return configs
}

// validateTopics asks the controller whether it would create the topics, and with which configs.
func (p *Plan) validateTopics(ctx context.Context) error {
	topics := p.topicsIn(absent)
	if err := p.createTopics(ctx, topics, metadata.RestoreLoading, true); err != nil || len(topics) == 0 {
		return err
	}
	if err := p.validateGrowth(ctx); err != nil {
		return err
	}
	// A controller that knows origins refuses this one. Any other would create empty topics.
	switch err := p.createTopics(ctx, topics[:1], metadata.RestoreDone, true); {
	case err == nil:
		return errors.New("the active controller is Kafka or a release of klamm that has no backup; upgrade the controllers")
	case !errors.Is(err, protocol.ErrInvalidRequest):
		return err
	}
	return nil
}

// validateGrowth judges the partitions that do not fit into CreateTopics. The controller can validate
// them only once their topic exists.
func (p *Plan) validateGrowth(ctx context.Context) error {
	wide := slices.DeleteFunc(p.topicsIn(absent), func(t *Topic) bool { return t.Partitions <= maxNewPartitions })
	if len(wide) == 0 {
		return nil
	}
	settings, err := p.cluster.Policies(ctx)
	if err != nil {
		return fmt.Errorf("read the topic policies: %w", err)
	}
	var found violations
	rules := policy.New(settings)
	for _, t := range wide {
		if err := rules.CheckGrowth(t.Name, t.Partitions); err != nil {
			found = append(found, p.cluster.refused(int16(protocol.CodeOf(err)), protocol.MessageOf(err), "create topic %q", t.Name))
		}
	}
	return found.err()
}

// violations are the refusals of topics by the topic policies.
type violations []error

func (v violations) err() error {
	if len(v) == 0 {
		return nil
	}
	const shown = 10
	return fmt.Errorf("%w\n%d topic(s) break the topic policies; use --topic-config, --as or --skip-topic, or add them to %s",
		errors.Join(v[:min(len(v), shown)]...), len(v), config.PolicyExemptKey)
}

// createTopics goes on after a violation of the topic policies if it only validates, to name them all.
func (p *Plan) createTopics(ctx context.Context, topics []*Topic, state metadata.RestoreState, validateOnly bool) error {
	var found violations
	for len(topics) > 0 {
		req := &kmsg.CreateTopicsRequest{TimeoutMillis: int32(min(p.cluster.Timeout.Milliseconds(), math.MaxInt32)), ValidateOnly: validateOnly}
		named := make(map[string]*Topic)
		for records := 0; len(topics) > 0; topics = topics[1:] {
			t := topics[0]
			if records += 2 + t.Partitions + len(t.Configs); records > maxRecordsPerRequest && len(named) > 0 {
				break
			}
			entry := kmsg.CreateTopicsRequestTopic{Topic: t.Name, NumPartitions: int32(min(t.Partitions, maxNewPartitions)), ReplicationFactor: int16(t.Replicas)}
			for name, value := range t.Configs {
				entry.Configs = append(entry.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
			}
			wire.Origin.Set(&entry.UnknownTags, []byte(p.origin(t, state).String()))
			req.Topics, named[t.Name] = append(req.Topics, entry), t
		}
		if err := p.cluster.retry(ctx, func() error { return p.sendCreate(ctx, req, named, &found) }); err != nil {
			return err
		}
	}
	return found.err()
}

func (p *Plan) sendCreate(ctx context.Context, req *kmsg.CreateTopicsRequest, named map[string]*Topic, found *violations) error {
	resp, err := req.RequestWith(ctx, p.cluster)
	if err != nil {
		return err
	}
	var violated []error
	for _, r := range resp.Topics {
		switch t, code := named[r.Topic], protocol.Error(r.ErrorCode); {
		case code == protocol.ErrTopicAlreadyExists && !req.ValidateOnly:
			// The request may have been repeated. awaitLoads compares the origin.
		case code == protocol.ErrPolicyViolation && req.ValidateOnly:
			violated = append(violated, p.cluster.refused(r.ErrorCode, r.ErrorMessage, "create topic %q", r.Topic))
		case code != protocol.None:
			return p.cluster.refused(r.ErrorCode, r.ErrorMessage, "create topic %q", r.Topic)
		case t != nil:
			t.effective = make(map[string]string)
			for _, c := range r.Configs {
				if c.Value != nil {
					t.effective[c.Name] = p.effectiveValue(c)
				}
			}
		}
	}
	*found = append(*found, violated...) // only now, because a request that has failed is repeated
	return nil
}

// growTopics adds the partitions that did not fit into CreateTopics, one request for each topic.
func (p *Plan) growTopics(ctx context.Context, v *view) error {
	for _, t := range p.Topics {
		e := v.topics[t.Name]
		if e == nil || !p.recognize(t, e) || len(e.Partitions) >= t.Partitions {
			continue
		}
		req := kmsg.NewPtrCreatePartitionsRequest()
		req.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: t.Name, Count: int32(min(t.Partitions, len(e.Partitions)+maxNewPartitions))}}
		resp, err := req.RequestWith(ctx, p.cluster)
		if err != nil {
			return err
		}
		for _, r := range resp.Topics {
			// INVALID_PARTITIONS means that the view is behind an earlier request.
			if code := protocol.Error(r.ErrorCode); code != protocol.None && code != protocol.ErrInvalidPartitions {
				return p.cluster.refused(r.ErrorCode, r.ErrorMessage, "add partitions to topic %q", r.Topic)
			}
		}
	}
	return nil
}

// openTopics lets clients use the loaded topics.
func (p *Plan) openTopics(ctx context.Context) error {
	var resources []kmsg.IncrementalAlterConfigsRequestResource
	for _, t := range p.topicsIn(loading) {
		r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: t.Name}
		wire.Origin.Set(&r.UnknownTags, []byte(p.origin(t, metadata.RestoreCopying).String()))
		resources = append(resources, r)
	}
	return inChunks(ctx, p.cluster, resources, p.cluster.alterConfigs)
}
