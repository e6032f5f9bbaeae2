package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/protocol"
)

// topicConcurrency limits the topics that are described at once.
const topicConcurrency = 8

// DescribeTopics is TopicUsage for several texts. Each is what ResolveTopic reads, or a glob, in
// which * stands for any text and ? for one character. A glob never matches an internal topic.
// The error names the topics that are missing from the result, and the globs without a match.
func (c *Client) DescribeTopics(ctx context.Context, texts ...string) ([]*TopicUsage, error) {
	var wanted []grammar.Topic
	var errs []error
	all := c.topicLister(ctx)
	for _, given := range texts {
		if !grammar.IsGlob(given) {
			name, partitions, err := c.ResolveTopic(ctx, given)
			if err != nil {
				return nil, err
			}
			wanted = append(wanted, grammar.Topic{Name: name, Partitions: partitions})
			continue
		}
		topics, err := all()
		if err != nil {
			return nil, err
		}
		matched, err := matchingTopics(topics, given)
		errs = append(errs, err)
		for _, t := range matched {
			wanted = append(wanted, grammar.Topic{Name: text(t.Topic)})
		}
	}
	wanted = distinct(wanted, func(t grammar.Topic) string { return fmt.Sprint(t) })
	if err := c.connect(ctx); err != nil { // once, and not as the error of each topic
		return nil, err
	}
	described, failures := make([]*TopicUsage, len(wanted)), make([]error, len(wanted))
	var running errgroup.Group
	running.SetLimit(topicConcurrency)
	for i, t := range wanted {
		running.Go(func() error {
			described[i], failures[i] = c.TopicUsage(ctx, t.Name, t.Partitions)
			return nil
		})
	}
	_ = running.Wait() // each topic has its own error
	described = slices.DeleteFunc(described, func(t *TopicUsage) bool { return t == nil })
	c.noteMirrors(ctx, described)
	protection := c.protection(ctx)
	for _, t := range described {
		t.Protected = protection.Protects(t.Name)
	}
	return described, errors.Join(append(errs, failures...)...)
}

// TopicDeletion is a list of topics to delete.
type TopicDeletion struct {
	Topics []TopicToDelete
	// Skipped has an error for each name or pattern that has given no topic, and for each protected topic. It matches
	// protocol.ErrUnknownTopicOrPartition if there is no such topic.
	Skipped []error
}

// TopicToDelete is a topic as it was when its deletion was planned.
type TopicToDelete struct {
	Name       string `json:"name"`
	ID         string `json:"id"`
	Partitions int    `json:"partitions"`
	// Offsets counts those in its logs, with transaction markers and compacted records. It is -1 if unknown.
	Offsets int64 `json:"offsets"`
}

// PlanTopicDeletion finds the topics of some names and globs, and changes nothing. A glob never
// matches an internal topic.
func (c *Client) PlanTopicDeletion(ctx context.Context, texts ...string) (*TopicDeletion, error) {
	if err := c.connect(ctx); err != nil { // a refused login is no reason to skip a topic
		return nil, err
	}
	plan, all := &TopicDeletion{Topics: []TopicToDelete{}}, c.topicLister(ctx)
	var found []topicMetadata
	for _, given := range texts {
		topics, err := c.topicsNamed(ctx, given, all)
		if isRefusal(err) {
			plan.Skipped = append(plan.Skipped, err)
		} else if err != nil {
			return nil, err
		}
		found = append(found, topics...)
	}
	found = distinct(found, func(t topicMetadata) string { return text(t.Topic) })
	protection := c.protection(ctx)
	found = slices.DeleteFunc(found, func(t topicMetadata) bool {
		err := cmp.Or(protection.CheckDeletion(text(t.Topic)), c.checkInternalDeletion(ctx, text(t.Topic)))
		if err != nil {
			plan.Skipped = append(plan.Skipped, err)
		}
		return err != nil
	})
	starts, ends := c.listStartsAndEnds(ctx, found...)
	for _, t := range found {
		doomed := TopicToDelete{Name: text(t.Topic), ID: protocol.UUID(t.TopicID).String(), Partitions: len(t.Partitions)}
		for _, p := range t.Partitions {
			key := topicIndex{doomed.Name, p.Partition}
			if cmp.Or(starts[key].err, ends[key].err) != nil {
				doomed.Offsets = -1
				break
			}
			doomed.Offsets += ends[key].offset - starts[key].offset
		}
		plan.Topics = append(plan.Topics, doomed)
	}
	return plan, nil
}

// topicsNamed returns the topic of a name, or those that a glob matches.
func (c *Client) topicsNamed(ctx context.Context, given string, all func() ([]topicMetadata, error)) ([]topicMetadata, error) {
	if grammar.IsGlob(given) {
		topics, err := all()
		if err != nil {
			return nil, err
		}
		return matchingTopics(topics, given)
	}
	name := grammar.Name(given, "topic")
	t, err := call(ctx, c, func(ctx context.Context) (topicMetadata, error) { return c.topic(ctx, name) })
	if advice := globAdvice(name); advice != "" && errors.Is(err, protocol.ErrInvalidTopicException) {
		err = fmt.Errorf("%w%s", err, advice)
	}
	if err != nil {
		return nil, err
	}
	return []topicMetadata{t}, nil
}

// deletionsPerRequest keeps a request within the records that a controller appends at once.
const deletionsPerRequest = 500

// DeleteTopics deletes the topics of a plan by their IDs, so it leaves a topic alone that has been
// created again since. It goes on after a topic is refused, and returns the names of the deleted ones.
func (c *Client) DeleteTopics(ctx context.Context, plan *TopicDeletion) (deleted []string, _ error) {
	var errs []error
	for pending := slices.Clone(plan.Topics); len(pending) > 0; {
		some := pending[:min(len(pending), deletionsPerRequest)]
		results, err := call(ctx, c, func(ctx context.Context) (map[string]error, error) { return c.deleteByID(ctx, some) })
		if err != nil {
			return deleted, errors.Join(append(errs, err)...)
		}
		pending = pending[len(some):]
		for _, t := range some {
			switch err := results[t.ID]; {
			case err == nil:
				deleted = append(deleted, t.Name)
			case errors.Is(err, protocol.ErrThrottlingQuotaExceeded): // franz-go waits for as long as the response has asked
				pending = append(pending, t)
			case errors.Is(err, protocol.ErrUnknownTopicID):
				errs = append(errs, about("topic", t.Name, refusal(protocol.ErrUnknownTopicID, new("it was deleted after it was listed; a newer topic of that name is left alone"))))
			default:
				errs = append(errs, about("topic", t.Name, err))
			}
		}
	}
	return deleted, errors.Join(errs...)
}

// deleteByID returns the result for each topic ID.
func (c *Client) deleteByID(ctx context.Context, topics []TopicToDelete) (map[string]error, error) {
	req, results := kmsg.NewPtrDeleteTopicsRequest(), make(map[string]error)
	req.TimeoutMillis = timeoutMs(c.cfg.Timeout)
	for _, t := range topics {
		id, err := protocol.ParseUUID(t.ID)
		if err != nil {
			return nil, about("topic", t.Name, err)
		}
		if id == protocol.ZeroUUID { // Kafka before 2.8 has no topic IDs
			return nil, fmt.Errorf("topic %q has no ID, so it can be deleted only by its name, alone and with --yes", t.Name)
		}
		req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{TopicID: id})
		results[t.ID] = errors.New("the DeleteTopics response lacks it")
	}
	resp, err := req.RequestWith(ctx, c.kgo)
	if err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		results[protocol.UUID(t.TopicID).String()] = refusal(protocol.Error(t.ErrorCode), t.ErrorMessage)
	}
	return results, nil
}
