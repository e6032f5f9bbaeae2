package role

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/controllerclient"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/cluster/policy"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/protocol"
)

const (
	// brokersSettleTime is how long more brokers are expected after this one has started, or
	// another one has registered.
	brokersSettleTime = 30 * time.Second
	// refusedTopicPause is the time between two attempts to create a refused topic.
	refusedTopicPause = 5 * time.Second
)

// internalTopic is the topic of a coordinator, which is created when a client first needs it.
type internalTopic struct {
	name, users string
	// settings is the prefix of the keys that shape the topic.
	settings string
	replicas func(*config.Config) int16
}

var coordinatorTopics = []internalTopic{
	{protocol.OffsetsTopic, "consumer groups", "offsets.topic.", func(c *config.Config) int16 { return c.Groups.OffsetsReplicas }},
	{protocol.TransactionStateTopic, "transactions", "transaction.state.log.", func(c *config.Config) int16 { return c.Transactions.Replicas }},
	{protocol.ShareGroupStateTopic, "share groups", "share.coordinator.state.topic.", func(c *config.Config) int16 { return c.Share.Replicas }},
}

// internalTopics finds the internal topics that cannot be created. It forwards the requests of
// AutoCreate, and so learns which topics clients have needed, and why the controller refused them.
type internalTopics struct {
	*services
	wake chan struct{} // size 1: a token means that a topic has been refused

	mu sync.Mutex
	// refused has the last refusal of each topic that does not exist.
	refused map[string]error
	brokers int       // that can get replicas
	grown   time.Time // when brokers last rose
}

func (s *services) newInternalTopics() *internalTopics {
	return &internalTopics{services: s, wake: make(chan struct{}, 1), refused: make(map[string]error)}
}

// Forward implements brokerapi.Forwarder.
func (t *internalTopics) Forward(ctx context.Context, req *controllerclient.Forwarded) (kmsg.Response, error) {
	resp, err := t.requests.Forward(ctx, req)
	created, ok := resp.(*kmsg.CreateTopicsResponse)
	if err != nil || !ok {
		return resp, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, topic := range created.Topics {
		if protocol.IsInternalTopic(topic.Topic) {
			t.recordLocked(topic)
		}
	}
	return resp, nil
}

func (t *internalTopics) recordLocked(topic kmsg.CreateTopicsResponseTopic) {
	switch protocol.Error(topic.ErrorCode) {
	case protocol.None, protocol.ErrTopicAlreadyExists:
		delete(t.refused, topic.Topic)
	case protocol.ErrNotController, protocol.ErrRequestTimedOut, protocol.ErrThrottlingQuotaExceeded:
		// These say nothing about the topic.
	default:
		t.refused[topic.Topic] = creationError(topic)
		wait.Signal(t.wake)
	}
}

// creationError returns the code of a refused topic with the controller's reason.
func creationError(topic kmsg.CreateTopicsResponseTopic) error {
	code := protocol.Error(topic.ErrorCode)
	if topic.ErrorMessage == nil {
		return code
	}
	return fmt.Errorf("%w: %s", code, *topic.ErrorMessage)
}

// apply counts the brokers, and forgets the refusals of topics that exist.
func (t *internalTopics) apply(delta *metadata.Delta, img *metadata.Image, first bool) {
	recount := first
	for range delta.ChangedBrokers() {
		recount = true
		break
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if recount {
		brokers, _ := countBrokers(img)
		if brokers > t.brokers {
			t.grown = time.Now()
		}
		t.brokers = brokers
	}
	for name := range t.refused {
		if _, ok := img.Topic(name); ok {
			delete(t.refused, name)
		}
	}
}

// countBrokers counts the brokers that placement gives replicas to, and those of them that are not
// fenced. The first count includes stopped brokers, so a restart does not lower it.
func countBrokers(img *metadata.Image) (usable, running int) {
	for b := range img.Brokers() {
		if clusterstate.IsCordoned(b) {
			continue
		}
		usable++
		if !b.Fenced {
			running++
		}
	}
	return usable, running
}

// voterCount returns the size of the quorum, as the configuration or the metadata has it.
func (s *services) voterCount() int {
	count := max(len(s.Config.Quorum.Voters), len(s.Config.Quorum.Controllers))
	if voters := s.Metadata.Replayer.Quorum().Voters; voters != nil {
		count = max(count, len(voters.Voters))
	}
	return count
}

// isAlone reports whether this node is the only controller and the only broker.
func (s *services) isAlone() bool {
	for b := range s.broker.Image().Brokers() {
		if b.ID != s.Config.Node.ID {
			return false
		}
	}
	return s.Config.Node.IsController && s.voterCount() == 1
}

// run repeats the creations that were refused for another reason than too few brokers. The metadata
// does not show when such a cause has been removed, and the client may not come back.
func (t *internalTopics) run(ctx context.Context) error {
	for wait.Receive(ctx, t.wake) && wait.Sleep(ctx, refusedTopicPause) {
		for _, topic := range coordinatorTopics {
			if _, obstacle := t.refusal(topic.name); obstacle != nil {
				t.autoCreate.Add([]string{topic.name}, controllerclient.Origin{Self: true})
				wait.Signal(t.wake) // the controller may not respond
			}
		}
	}
	return nil
}

// refusal reports whether a topic has been refused. obstacle is the reason, unless that was a lack of brokers.
func (t *internalTopics) refusal(name string) (refused bool, obstacle error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	err := t.refused[name]
	if err == nil || protocol.CodeOf(err) == protocol.ErrInvalidReplicationFactor {
		return err != nil, nil
	}
	return true, err
}

// problems lists the internal topics that do not exist and cannot be created.
func (t *internalTopics) problems() (all []problem.Problem) {
	t.mu.Lock()
	brokers, grown := t.brokers, t.grown
	t.mu.Unlock()
	img, id := t.broker.Image(), t.Config.Node.ID
	settled := img.Offset() >= 0 && (t.isAlone() || time.Since(grown) >= brokersSettleTime)
	shareLevel, _ := img.Feature(feature.Share)
	for _, topic := range coordinatorTopics {
		if _, exists := img.Topic(topic.name); exists || (topic.name == protocol.ShareGroupStateTopic && shareLevel == 0) {
			continue
		}
		needed, obstacle := t.refusal(topic.name)
		kind, effect := problem.InternalTopicBlocked, "will not work"
		if needed {
			kind, effect = problem.InternalTopicMissing, "are unavailable"
		}
		switch replicas := topic.replicas(t.Config); {
		case obstacle != nil:
			all = append(all, problem.New(kind, "%s %s, because the controller refuses to create %s for broker %d: %v; check that broker's %s* keys, and that its principal has Create on the cluster",
				topic.users, effect, topic.name, id, obstacle, topic.settings))
		case (settled || needed) && int(replicas) > brokers:
			all = append(all, problem.New(kind, "%s %s, because %s cannot be created: %s is %d on broker %d, and the cluster has %d usable broker(s); add brokers, or lower the key and restart",
				topic.users, effect, topic.name, topic.settings+"replication.factor", replicas, id, brokers))
		}
	}
	return all
}

// changeProblems lists the internal topics with a change that a controller now refuses. Kafka and earlier releases
// accept such changes.
func (t *internalTopics) changeProblems() (all []problem.Problem) {
	img := t.broker.Image()
	for _, topic := range coordinatorTopics {
		if _, exists := img.Topic(topic.name); !exists {
			continue
		}
		var required []string
		for _, r := range policy.MissingConfigs(topic.name, config.ResolveTopic(t.configs.topicLayers(img, topic.name))) {
			required = append(required, r.Key+"="+r.Value)
		}
		if len(required) > 0 {
			all = append(all, problem.New(problem.ConfigIgnored,
				"the configs of %s, or the defaults that it inherits, endanger the state of %s, so klamm's brokers override them, which Kafka and earlier releases do not; run klamm config set topics/%[1]s %[3]s",
				topic.name, topic.users, strings.Join(required, " ")))
		}
	}
	return append(all, t.growthProblems()...)
}

// growthProblems lists the state that clients cannot find since partitions were added to its topic.
func (t *internalTopics) growthProblems() (all []problem.Problem) {
	if ids := t.transactions.Service().MisplacedKeys(); len(ids) > 0 {
		all = append(all, problem.New(problem.InternalTopicGrown,
			"producers cannot find %d transactional ID(s) of broker %d, because partitions were added to %s; "+
				"restart the producers, whose open transactions are aborted at their timeouts, and this warning ends when the IDs expire",
			len(ids), t.Config.Node.ID, protocol.TransactionStateTopic))
	}
	for _, name := range t.shares.Service().MisplacedGroups() {
		all = append(all, problem.New(problem.InternalTopicGrown,
			"share group %.200q cannot find some of its earlier positions, because partitions were added to %s; "+
				"choose where the group reads with klamm group reset-offsets --topic, and this warning ends when the topics that it has read are deleted",
			name, protocol.ShareGroupStateTopic).OfGroup(name))
	}
	for _, name := range t.groups.MisplacedKeys() {
		all = append(all, problem.New(problem.InternalTopicGrown,
			"the clients of group %.200q cannot find its earlier offsets, because partitions were added to %s; "+
				"choose where the group reads with klamm group reset-offsets --topic, and this warning ends when the earlier offsets expire",
			name, protocol.OffsetsTopic).OfGroup(name))
	}
	return all
}
