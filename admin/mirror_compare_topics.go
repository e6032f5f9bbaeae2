package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/protocol"
)

// topicFate says what a mirror does with a topic of its source.
type topicFate int

const (
	toBeCreated topicFate = iota
	beingCopied
	// copyHasEnded: the topic is closing or promoted.
	copyHasEnded
	// sourceIsGone: the source lacks the topic that was copied. It may have another one of that name.
	sourceIsGone
	nameIsTaken
	// foundTooLate: a promotion of all topics has ended the search.
	foundTooLate
)

// topicPair is a topic on both clusters.
type topicPair struct {
	name string
	fate topicFate
	// there and here are nil if that cluster lacks the name, and mirrored is nil if the mirror does.
	there, here *topicMetadata
	mirrored    *MirrorTopic

	// configs and replication are the planned ones for a topic that is still to be created.
	sourceConfigs                  mirrorstate.TopicConfigs
	configs                        map[string]string
	configsErr                     error
	sourceReplication, replication mirrorstate.Replication

	// logs are the source's, by partition.
	logs    []sourceLog
	logsErr error
}

// sourceLog has the offsets of a partition on the source. The log end offset is -1 if the source does not tell it.
type sourceLog struct{ start, lastStable, highWatermark, end int64 }

// topicsToCompare returns the brokers and some topics, or all for nil, with the principal's permissions.
func (c *Client) topicsToCompare(ctx context.Context, only []*MirrorTopic) (*kmsg.MetadataResponse, error) {
	req := &kmsg.MetadataRequest{IncludeTopicAuthorizedOperations: true}
	for _, t := range only {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &t.Name})
	}
	return call(ctx, c, func(ctx context.Context) (*kmsg.MetadataResponse, error) {
		return req.RequestWith(ctx, c.respondingBroker(ctx))
	})
}

// existingTopics also sorts each topic's partitions.
func existingTopics(resp *kmsg.MetadataResponse) map[string]*topicMetadata {
	topics := make(map[string]*topicMetadata)
	for i, t := range resp.Topics {
		if protocol.Error(t.ErrorCode) != protocol.ErrUnknownTopicOrPartition {
			slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
			topics[text(t.Topic)] = &resp.Topics[i]
		}
	}
	return topics
}

// pairTopics finds the fate of each topic, and names those that a rule leaves out.
func (x *comparison) pairTopics() {
	there, here, d := existingTopics(x.there), existingTopics(x.here), x.definition
	members := x.only
	if members == nil {
		members = x.mirror.Topics
	}
	for _, m := range members {
		t := &topicPair{name: m.Name, fate: beingCopied, there: there[m.Name], here: here[m.Name], mirrored: m}
		if t.checkSource() != nil {
			t.fate = sourceIsGone
		} else if !m.isCopying() {
			t.fate = copyHasEnded
		}
		x.topics = append(x.topics, t)
	}
	matches, _ := mirrorstate.Matcher(d.WatchedTopics()) // the definition is valid
	var unmatched, internal, reserved, deleted []string
	for _, name := range slices.Sorted(maps.Keys(there)) {
		switch {
		case x.mirror.topic(name) != nil, there[name].IsInternal && mirrorstate.IsInternal(name): // a coordinator's topic
		case there[name].IsInternal || mirrorstate.IsInternal(name):
			internal = append(internal, name)
		case slices.Contains(x.mirror.deleted, name):
			deleted = append(deleted, name)
		case !matches(name):
			unmatched = append(unmatched, name)
		case d.Excludes(name):
			reserved = append(reserved, name)
		case here[name] != nil:
			x.topics = append(x.topics, &topicPair{name: name, fate: nameIsTaken, there: there[name], here: here[name]})
		case d.Topics == "":
			x.topics = append(x.topics, &topicPair{name: name, fate: foundTooLate, there: there[name]})
		default:
			x.topics = append(x.topics, &topicPair{name: name, fate: toBeCreated, there: there[name]})
		}
	}
	slices.SortFunc(x.topics, func(a, b *topicPair) int { return strings.Compare(a.name, b.name) })
	x.addList(differenceLeftOut, unmatched, "these topics of the source are left out, because they do not match the pattern")
	x.addList(differenceLeftOut, internal, "these topics are left out, because they belong to the source's own brokers")
	x.addList(differenceLeftOut, reserved, "these topics are left out, because an earlier release has created the mirror; klamm mirror alter --topics selects them")
	x.addList(differenceLeftOut, deleted, "these topics are left out, because they were promoted and then deleted here; klamm mirror recopy copies them again")
}

func (t *topicPair) checkSource() error {
	return t.mirrored.checkSourceTopic(*cmp.Or(t.there, &topicMetadata{}))
}

// checkSourceTopic refuses a topic of the source that is not the one that was copied.
func (t *MirrorTopic) checkSourceTopic(there topicMetadata) error {
	const advice = "keep the copy as it is with klamm mirror failover"
	switch code := protocol.Error(there.ErrorCode); {
	case there.Topic == nil || code == protocol.ErrUnknownTopicOrPartition:
		return fmt.Errorf("the source no longer has the topic %s, or hides it from the principal; %s, or delete it", t.Name, advice)
	case code != protocol.None:
		return onSource(about("topic", t.Name, refusal(code, nil)))
	case t.sourceID != "" && topicID(there) != t.sourceID:
		return fmt.Errorf("topic %s was created again on the source; %s, or replace it with klamm mirror recopy", t.Name, advice)
	}
	return nil
}

// withFate returns the topics that have one of some fates.
func (x *comparison) withFate(fates ...topicFate) []*topicPair {
	return slices.DeleteFunc(slices.Clone(x.topics), func(t *topicPair) bool { return !slices.Contains(fates, t.fate) })
}

// describedTopic is the result of DescribeConfigs for one topic.
type describedTopic struct {
	configs []describedConfig
	err     error
}

// describeEachTopic returns a result for each topic, so that a denial costs only its own.
func (c *Client) describeEachTopic(ctx context.Context, topics []*topicPair) map[string]describedTopic {
	results := make(map[string]describedTopic)
	for batch := range slices.Chunk(topics, resourcesPerRequest) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, t := range batch {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: t.name})
		}
		resp, err := req.RequestWith(ctx, timedRequestor{c})
		for _, t := range batch {
			results[t.name] = describedTopic{err: cmp.Or(err, errors.New("the response lacks the topic"))}
		}
		if err != nil {
			continue
		}
		for _, r := range resp.Resources {
			results[r.ResourceName] = describedTopic{r.Configs, refusal(protocol.Error(r.ErrorCode), r.ErrorMessage)}
		}
	}
	return results
}

func (x *comparison) readConfigs(ctx context.Context) {
	topics, planned := x.withFate(toBeCreated, beingCopied, copyHasEnded), x.withFate(toBeCreated)
	there, here := x.source.describeEachTopic(ctx, topics), x.c.describeEachTopic(ctx, x.withFate(beingCopied, copyHasEnded))
	var defaults mirrorstate.Replication
	var brokers int
	if len(planned) > 0 {
		defaults, brokers = x.c.defaultReplication(ctx, planned[0].name), x.countBrokers(ctx)
	}
	for _, t := range topics {
		t.configsErr = cmp.Or(onSource(there[t.name].err), here[t.name].err)
		t.sourceConfigs = x.definition.Translate(there[t.name].configs)
		t.sourceReplication = mirrorstate.ReplicationOf(t.there, t.sourceConfigs.MinISR)
		if t.fate == toBeCreated {
			t.configs, t.replication = t.sourceConfigs.Initial(), t.sourceReplication.ForCopy(defaults, brokers)
			if t.replication.MinISR > defaults.MinISR {
				t.configs[mirrorstate.MinISRKey] = strconv.Itoa(t.replication.MinISR)
			}
			continue
		}
		t.configs = make(map[string]string)
		for _, entry := range here[t.name].configs {
			t.configs[entry.Name] = text(entry.Value)
		}
		minISR, _ := strconv.Atoi(t.configs[mirrorstate.MinISRKey]) // it is missing only with configsErr
		t.replication = mirrorstate.ReplicationOf(cmp.Or(t.here, &topicMetadata{}), minISR)
	}
}

// defaultReplication asks the controller what a new topic would get. If it refuses the topic, the result is a lower bound.
func (c *Client) defaultReplication(ctx context.Context, newTopic string) mirrorstate.Replication {
	defaults := mirrorstate.Replication{Replicas: 1, MinISR: 1}
	req := &kmsg.CreateTopicsRequest{
		TimeoutMillis: timeoutMs(c.cfg.Timeout), ValidateOnly: true,
		Topics: []kmsg.CreateTopicsRequestTopic{{Topic: newTopic, NumPartitions: 1, ReplicationFactor: -1}},
	}
	resp, err := req.RequestWith(ctx, timedRequestor{c})
	if err != nil || len(resp.Topics) != 1 {
		return defaults
	}
	defaults.Replicas = max(defaults.Replicas, int(resp.Topics[0].ReplicationFactor))
	for _, entry := range resp.Topics[0].Configs {
		if minISR, err := strconv.Atoi(text(entry.Value)); entry.Name == mirrorstate.MinISRKey && err == nil {
			defaults.MinISR = minISR
		}
	}
	return defaults
}

// countBrokers includes the fenced ones, which get replicas too.
func (x *comparison) countBrokers(ctx context.Context) int {
	registered, _ := x.c.Brokers(ctx) // the running ones are a lower bound
	return max(len(registered), len(x.here.Brokers))
}

// readEnds reads the offsets in their order, so that a write meanwhile cannot hide an open transaction.
func (x *comparison) readEnds(ctx context.Context) {
	pairs := slices.DeleteFunc(slices.Clone(x.topics), func(t *topicPair) bool { return t.there == nil })
	var topics []topicMetadata
	for _, t := range pairs {
		topics = append(topics, *t.there)
	}
	starts := x.source.listOffsets(ctx, earliestTimestamp, false, topics...)
	stable := x.source.listOffsets(ctx, latestTimestamp, true, topics...)
	highWatermarks := x.source.listOffsets(ctx, latestTimestamp, false, topics...)
	ends := x.source.listOffsetsAs(ctx, protocol.DebuggingReplica, latestTimestamp, false, topics)
	for _, t := range pairs {
		for _, p := range t.there.Partitions {
			key := topicIndex{t.name, p.Partition}
			if err := cmp.Or(starts[key].err, stable[key].err, highWatermarks[key].err); err != nil {
				t.logs, t.logsErr = nil, fmt.Errorf("the end of %s on the source is unknown: %w", key, convert(err, ""))
				break
			}
			t.logs = append(t.logs, sourceLog{starts[key].offset, stable[key].offset, highWatermarks[key].offset, ends[key].offset})
		}
	}
}

func (x *comparison) compareTopic(t *topicPair) {
	name := []string{t.name}
	switch t.fate {
	case toBeCreated:
		x.add(differenceNotCreated, name, "topic %s matches the pattern, but is not mirrored yet; check klamm mirror status and try again", t.name)
		x.compareConfigs(t)
	case beingCopied:
		x.compareCopy(t)
		x.compareConfigs(t)
	case copyHasEnded:
		x.compareEndedCopy(t)
		x.compareReplication(t)
	case nameIsTaken:
		x.add(differenceNameConflict, name, "topic %s of the source is not copied, because another topic here has its name", t.name)
	case foundTooLate:
		x.add(differenceOnlyOnSource, name, "topic %s is only on the source", t.name)
	case sourceIsGone:
		if t.mirrored.isCopying() {
			x.add(differenceTopic, name, "%v", t.checkSource())
		} else if t.there != nil {
			x.add(differenceOnlyOnSource, name, "topic %s was created again on the source, so all of its records are only there", t.name)
		}
	}
}

func (x *comparison) compareCopy(t *topicPair) {
	name := []string{t.name}
	if there, here := len(t.there.Partitions), len(t.mirrored.Partitions); there != here {
		x.add(differenceTopic, name, "topic %s has %d partitions on the source, and %d here; the mirror adds new ones within seconds, "+
			"so check klamm mirror status and try again", t.name, there, here)
	}
	if err := t.mirrored.checkPartitions(x.definition.Name); err != nil {
		x.add(differenceTopic, name, "%v", err)
	}
	if err := cmp.Or(t.logsErr, t.checkSourceISR()); err != nil {
		x.add(differenceUnknown, name, "%v", err)
	}
}

// checkSourceISR refuses a source whose high watermark stands still, although it accepts writes with acks=1.
func (t *topicPair) checkSourceISR() error {
	for _, p := range t.there.Partitions {
		if len(p.ISR) < t.sourceReplication.MinISR {
			return fmt.Errorf("%s-%d has %d in-sync replica(s) on the source, and needs %d, so it may have acknowledged records that cannot be read yet; "+
				"bring its replicas back, or lower its %s", t.name, p.Partition, len(p.ISR), t.sourceReplication.MinISR, mirrorstate.MinISRKey)
		}
	}
	return nil
}

func (x *comparison) compareEndedCopy(t *topicPair) {
	name := []string{t.name}
	if err := cmp.Or(t.logsErr, t.checkSourceISR()); err != nil {
		x.add(differenceOnlyOnSource, name, "the source may have records that the copy lacks: %v", err)
	}
	var expired int64
	for i, log := range t.logs {
		from := t.firstUnshared(i)
		if i < len(t.mirrored.Partitions) && t.mirrored.Partitions[i].Stopped != "" {
			x.add(differenceOnlyOnSource, name, "%s-%d had stopped, so any of its offsets may have another record on the source", t.name, i)
		} else if from < log.highWatermark {
			x.add(differenceOnlyOnSource, name, "%s-%d has the offsets %d to %d only on the source", t.name, i, from, log.highWatermark-1)
		}
		if i < len(t.mirrored.Partitions) {
			expired += max(min(t.mirrored.Partitions[i].LogStartOffset, from)-log.start, 0)
		}
	}
	if expired > 0 {
		x.add(differenceLeftOut, name, "this cluster has deleted the first %d offset(s) of topic %s since the promotion, which the source still has", expired, t.name)
	}
}

// firstUnshared returns the offset from which consumers may get records of a partition only from the source.
func (t *topicPair) firstUnshared(partition int) int64 {
	log, from := t.logs[partition], int64(0)
	switch {
	case t.mirrored == nil || partition >= len(t.mirrored.Partitions):
	case t.fate == beingCopied:
		from = t.mirrored.Partitions[partition].lastStableOffset
	case t.fate == copyHasEnded:
		from = t.mirrored.Partitions[partition].sharedUntil
	}
	return min(max(from, log.start), log.highWatermark)
}

// deletingConfigs could delete records that the source keeps, once a promotion has started the retention here.
var deletingConfigs = []string{"cleanup.policy", "delete.retention.ms", "retention.bytes", "retention.ms"}

func (x *comparison) compareConfigs(t *topicPair) {
	name := []string{t.name}
	if t.configsErr != nil {
		x.add(differenceUnknown, name, "the configs of topic %s are unknown: %v", t.name, t.configsErr)
		return
	}
	for _, key := range slices.Sorted(maps.Keys(t.sourceConfigs.Copied)) {
		// A plan that changes an override is about to change the value.
		if isSameValue(t.configs[key], t.sourceConfigs.Copied[key]) || x.definition.Overrides[key] != x.mirror.TopicConfigs[key] {
			continue
		}
		kind := differenceConfig
		if slices.Contains(deletingConfigs, key) {
			kind = differenceRetention
		}
		x.add(kind, name, "topic %s has %s=%s here, but %.100q on the source; the mirror copies configs within seconds, or klamm mirror status says why it cannot",
			t.name, key, t.configs[key], t.sourceConfigs.Copied[key])
	}
	var local []string
	for _, key := range slices.Sorted(maps.Keys(t.sourceConfigs.Local)) {
		if value := t.sourceConfigs.Local[key]; !isSameValue(t.configs[key], value) {
			local = append(local, fmt.Sprintf("%s=%.100s", key, value))
		}
	}
	if len(local) > 0 {
		x.add(differenceLeftOut, name, "these configs of topic %s are not copied: %s", t.name, strings.Join(local, ", "))
	}
	if t.sourceConfigs.Tiered && t.configs["remote.storage.enable"] != "true" {
		x.add(differenceTiered, name, "topic %s is tiered on the source, which shows only the size of its local part; here all of its records are on the brokers' disks", t.name)
	}
	x.compareReplication(t)
}

// isSameValue allows for the ways in which brokers print lists and fractions.
func isSameValue(a, b string) bool {
	x, errA := strconv.ParseFloat(a, 64)
	y, errB := strconv.ParseFloat(b, 64)
	return (errA == nil && errB == nil && x == y) || strings.ReplaceAll(a, " ", "") == strings.ReplaceAll(b, " ", "")
}

func (x *comparison) compareReplication(t *topicPair) {
	if here, there := t.replication, t.sourceReplication; t.configsErr == nil && (here.Replicas < there.Replicas || here.MinISR < there.MinISR) {
		x.add(differenceReplicas, []string{t.name}, "topic %s is less safe here, with %d replica(s) and %s=%d, than on the source, with %d and %d; "+
			"klamm topic alter raises both, if the cluster has enough brokers", t.name, here.Replicas, mirrorstate.MinISRKey, here.MinISR, there.Replicas, there.MinISR)
	}
}

func (t *topicPair) summary() ComparedTopic {
	s := ComparedTopic{Name: t.name}
	if t.mirrored != nil {
		s.State, s.SourceDeleted = t.mirrored.State, t.mirrored.SourceDeleted
	}
	if t.there != nil {
		s.SourcePartitions, s.SourceReplicas = len(t.there.Partitions), mirrorstate.ReplicationOf(t.there, 0).Replicas
	}
	if t.here != nil {
		s.Partitions, s.Replicas = len(t.here.Partitions), mirrorstate.ReplicationOf(t.here, 0).Replicas
	}
	for i, log := range t.logs {
		s.OnlyOnSource += log.highWatermark - t.firstUnshared(i)
	}
	if t.logsErr != nil {
		s.OnlyOnSource = -1
	}
	return s
}
