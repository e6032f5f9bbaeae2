package api

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/controllerclient"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// AutoCreate creates the unknown topics of Metadata requests in the background. The response
// reports the topic as unknown, and the client retries.
type AutoCreate struct {
	partitions int32 // num.partitions
	replicas   int16 // default.replication.factor
	timeout    time.Duration
	forward    Forwarder
	internal   map[string]InternalTopic
	log        zerolog.Logger
	wake       chan struct{} // size 1: a token means that batches is not empty
	// warned holds when the refusal of an internal topic was last logged. Run owns it.
	warned map[string]time.Time

	mu      sync.Mutex
	known   map[string]creationAttempt // queued or being created
	batches []autoCreation
}

// creationAttempt is one attempt to create a topic.
type creationAttempt struct {
	refused chan struct{} // closed if the controller refuses the topic
}

// autoCreation holds the topics of one client's request.
type autoCreation struct {
	names  []string
	origin controllerclient.Origin
}

// maxAutoCreations limits the queued topics. Further ones are dropped, and their clients retry.
const maxAutoCreations = 1000

// NewAutoCreate returns a creator of topics with the given counts, or with the controller's
// default for a count of -1. timeout bounds one request to the controller.
func NewAutoCreate(partitions int32, replicas int16, timeout time.Duration, forward Forwarder, log zerolog.Logger) *AutoCreate {
	return &AutoCreate{
		partitions: partitions, replicas: replicas, timeout: timeout, forward: forward, log: log,
		wake: make(chan struct{}, 1), known: make(map[string]creationAttempt), warned: make(map[string]time.Time),
	}
}

// InternalTopic holds the settings of a coordinator's topic.
type InternalTopic struct {
	Partitions int32
	Replicas   int16
	Configs    map[string]string
}

// Internal sets the settings of an internal topic. Call it before Run.
func (a *AutoCreate) Internal(name string, topic InternalTopic) {
	if a.internal == nil {
		a.internal = make(map[string]InternalTopic)
	}
	a.internal[name] = topic
}

// Add creates the named topics on behalf of origin. It skips
// topics that are being created, and internal topics that Internal has not described.
func (a *AutoCreate) Add(names []string, origin controllerclient.Origin) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.addLocked(names, origin)
}

// addInternal is Add for a coordinator's topic, which the client need not be allowed to create.
func (a *AutoCreate) addInternal(name string) creationAttempt {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.addLocked([]string{name}, controllerclient.Origin{Self: true})
	return a.known[name]
}

func (a *AutoCreate) addLocked(names []string, origin controllerclient.Origin) {
	var add []string
	for _, name := range names {
		_, known := a.known[name]
		_, configured := a.internal[name]
		if known || (protocol.IsInternalTopic(name) && !configured) || len(a.known) >= maxAutoCreations {
			continue
		}
		a.known[name] = creationAttempt{refused: make(chan struct{})}
		add = append(add, name)
	}
	if len(add) == 0 {
		return
	}
	a.batches = append(a.batches, autoCreation{names: add, origin: origin})
	wait.Signal(a.wake)
}

// Run creates topics until ctx ends.
func (a *AutoCreate) Run(ctx context.Context) error {
	for wait.Receive(ctx, a.wake) {
		for {
			a.mu.Lock()
			if len(a.batches) == 0 {
				a.mu.Unlock()
				break
			}
			next := a.batches[0]
			a.batches = a.batches[1:]
			a.mu.Unlock()
			refused, err := a.create(ctx, next)
			if ctx.Err() != nil {
				return nil
			}
			if err != nil {
				a.log.Warn().Err(err).Strs("topics", next.names).Msg("failed to auto-create topics")
			}
			a.mu.Lock()
			for _, name := range next.names {
				if slices.Contains(refused, name) {
					close(a.known[name].refused)
				}
				delete(a.known, name)
			}
			a.mu.Unlock()
		}
	}
	return nil
}

// create sends one CreateTopics, which the controller authorizes for the batch's origin.
func (a *AutoCreate) create(ctx context.Context, batch autoCreation) (refused []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	resp, err := a.forward.Forward(ctx, controllerclient.Wrap(a.request(batch.names), batch.origin))
	if err != nil {
		return nil, err
	}
	created, ok := resp.(*kmsg.CreateTopicsResponse)
	if !ok {
		return nil, fmt.Errorf("unexpected response %T from the controller", resp)
	}
	for _, t := range created.Topics {
		switch code := protocol.Error(t.ErrorCode); code {
		case protocol.None:
			a.log.Info().Str("topic", t.Topic).Msg("topic created automatically")
		case protocol.ErrTopicAlreadyExists:
		default:
			a.logRefusal(t)
			refused = append(refused, t.Topic)
		}
	}
	return refused, nil
}

// refusalLogPause spaces the warnings about one internal topic, which every client retries for as long as it runs.
const refusalLogPause = time.Minute

// logRefusal logs why a topic was not created, with the setting to change if there is one.
func (a *AutoCreate) logRefusal(t kmsg.CreateTopicsResponseTopic) {
	if protocol.IsInternalTopic(t.Topic) {
		if time.Since(a.warned[t.Topic]) < refusalLogPause {
			return
		}
		a.warned[t.Topic] = time.Now()
	}
	code := protocol.Error(t.ErrorCode)
	event := a.log.Warn().Err(code).Str("topic", t.Topic)
	if t.ErrorMessage != nil {
		event.Str("reason", *t.ErrorMessage)
	}
	switch {
	case code != protocol.ErrInvalidReplicationFactor:
		event.Msg("failed to auto-create the topic")
	case t.Topic == protocol.OffsetsTopic:
		event.Msg("consumer groups are unavailable: offsets.topic.replication.factor exceeds the number of brokers; start more brokers or lower it")
	case t.Topic == protocol.TransactionStateTopic:
		event.Msg("transactions are unavailable: transaction.state.log.replication.factor exceeds the number of brokers; start more brokers or lower it")
	case t.Topic == protocol.ShareGroupStateTopic:
		event.Msg("share groups are unavailable: share.coordinator.state.topic.replication.factor exceeds the number of brokers; start more brokers or lower it")
	default:
		event.Msg("failed to auto-create the topic: default.replication.factor exceeds the number of brokers")
	}
}

// request builds the CreateTopics request, with each topic's settings.
func (a *AutoCreate) request(names []string) *kmsg.CreateTopicsRequest {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version = req.MaxVersion()
	req.TimeoutMillis = int32(a.timeout.Milliseconds())
	for _, name := range names {
		t := kmsg.NewCreateTopicsRequestTopic()
		t.Topic, t.NumPartitions, t.ReplicationFactor = name, a.partitions, a.replicas
		if internal, ok := a.internal[name]; ok {
			t.NumPartitions, t.ReplicationFactor = internal.Partitions, internal.Replicas
			for _, key := range slices.Sorted(maps.Keys(internal.Configs)) {
				c := kmsg.NewCreateTopicsRequestTopicConfig()
				value := internal.Configs[key]
				c.Name, c.Value = key, &value
				t.Configs = append(t.Configs, c)
			}
		}
		req.Topics = append(req.Topics, t)
	}
	return req
}
