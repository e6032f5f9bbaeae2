package role

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/node/starttopics"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// startTopicsDelay bounds the wait for brokers that start at the same time as this one. They may
// be waiting for it to become ready.
const startTopicsDelay = 5 * time.Second

// startTopics creates the topics of klamm.create.topics. It asks the controller as the broker's
// own principal, and so needs no login on a client listener.
type startTopics struct {
	*services
	pending []starttopics.Topic
	logged  map[string]string // the last failure of each topic
}

func (s *services) newStartTopics() (*startTopics, error) {
	topics, err := starttopics.Parse(s.Config.Startup.CreateTopics)
	t := &startTopics{services: s, pending: topics, logged: make(map[string]string)}
	t.dropExisting()
	return t, err
}

func (t *startTopics) dropExisting() {
	img := t.broker.Image()
	t.pending = slices.DeleteFunc(t.pending, func(topic starttopics.Topic) bool {
		_, exists := img.Topic(topic.Name)
		if exists {
			t.Tasks.Report(startTopicTask(topic.Name), nil)
		}
		return exists
	})
}

func startTopicTask(topic string) failure.Task {
	return failure.Task{
		Work:     "create its start topic " + topic,
		Step:     "remove the cause, or correct --create-topic, KAFKA_CREATE_TOPICS or klamm.create.topics and restart the node",
		Topic:    topic,
		Patience: time.Minute,
	}
}

// awaitBrokers keeps the first broker of a starting cluster from getting all partitions.
func (t *startTopics) awaitBrokers(ctx context.Context) {
	if len(t.pending) == 0 {
		return
	}
	expected := math.MaxInt // a broker that is no voter cannot tell how many others are starting
	if t.Config.Node.IsController {
		expected = t.voterCount() // the other voters are probably brokers too
	}
	for _, topic := range t.pending {
		expected = max(expected, topic.Replicas)
	}
	ctx, cancel := context.WithTimeout(ctx, startTopicsDelay)
	defer cancel()
	_, _ = t.broker.Applied().Wait(ctx, func(img *metadata.Image) bool { // otherwise those that run must do
		usable, running := countBrokers(img)
		return running >= max(expected, usable)
	})
}

// create makes one attempt for each pending topic, and returns once this broker serves those that exist.
func (t *startTopics) create(ctx context.Context) {
	if len(t.pending) == 0 {
		return
	}
	limited, cancel := context.WithTimeout(ctx, t.Config.Broker.RequestTimeout)
	defer cancel()
	for _, topic := range t.pending {
		err := t.createTopic(limited, topic)
		t.Tasks.Report(startTopicTask(topic.Name), err)
		if err != nil && ctx.Err() == nil && err.Error() != t.logged[topic.Name] {
			t.logged[topic.Name] = err.Error()
			t.Log.Warn().Err(err).Str("topic", topic.Name).
				Msg("a topic of --create-topic, KAFKA_CREATE_TOPICS or klamm.create.topics cannot be created yet; retrying")
		}
	}
	t.dropExisting()
}

// retry creates the remaining topics once that is possible, or returns when ctx ends.
func (t *startTopics) retry(ctx context.Context) {
	for backoff := wait.NewBackoff(time.Second, refusedTopicPause); len(t.pending) > 0 && backoff.Sleep(ctx); {
		t.awaitBrokers(ctx)
		t.dropExisting()
		t.create(ctx)
	}
}

// createTopic sends a request for each topic, because the controller limits the partitions of a request.
func (t *startTopics) createTopic(ctx context.Context, topic starttopics.Topic) error {
	wanted := kmsg.NewCreateTopicsRequestTopic()
	wanted.Topic, wanted.NumPartitions, wanted.ReplicationFactor = topic.Name, int32(cmp.Or(topic.Partitions, -1)), int16(cmp.Or(topic.Replicas, -1))
	if topic.Policy != "" {
		wanted.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "cleanup.policy", Value: &topic.Policy}}
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version, req.TimeoutMillis = req.MaxVersion(), int32(t.Config.Broker.RequestTimeout.Milliseconds())
	req.Topics = append(req.Topics, wanted)

	names := []string{topic.Name}
	expected := t.broker.Applied().ExpectTopics(true, names)
	defer expected.Close()
	resp, err := t.requests.Do(ctx, req)
	if err != nil {
		return err
	}
	created, ok := resp.(*kmsg.CreateTopicsResponse)
	if !ok || len(created.Topics) != 1 {
		return fmt.Errorf("unexpected response %T from the controller", resp)
	}
	switch protocol.Error(created.Topics[0].ErrorCode) {
	case protocol.None:
		t.Log.Info().Str("topic", topic.Name).Msg("created a topic of the configuration")
	case protocol.ErrTopicAlreadyExists: // another broker was first
	default:
		return creationError(created.Topics[0])
	}
	return expected.Wait(ctx, names)
}
