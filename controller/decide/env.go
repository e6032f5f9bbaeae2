package decide

import (
	"cmp"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/controller/placement"
	"github.com/klamm/klamm/internal/wire/liveness"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/protocol"
)

// minISRKey is a topic config, and the broker config for its default.
const minISRKey = "min.insync.replicas"

// Env holds the inputs of a decision, apart from the image and the request.
type Env struct {
	// ClusterID is the cluster ID that brokers must register with.
	ClusterID string
	// NodeID is the active controller's own ID. As in Kafka, its configs supply the defaults for
	// elections and for the response to CreateTopics.
	NodeID protocol.NodeID
	// KRaftVersion is the finalized kraft.version, which no image holds.
	KRaftVersion int16
	// KRaftUpgrade says why the voters of a static quorum cannot move into the log, or is nil if
	// they can.
	KRaftUpgrade error
	// Static looks up this node's server.properties.
	Static config.Lookup
	// NumPartitions and ReplicationFactor are the defaults for −1 in CreateTopics: num.partitions
	// and default.replication.factor.
	NumPartitions     int32
	ReplicationFactor int16
	// DeleteTopics is delete.topic.enable.
	DeleteTopics bool
	// Authorizer reports whether authorizer.class.name is set. Without an authorizer, ACL changes
	// are refused.
	Authorizer bool
	// Tokens are the settings of delegation tokens.
	Tokens config.Tokens
	// MaxPartitions bounds the partitions that one decision changes when the request does not list
	// them, as when a broker is fenced. Other requests are served before it continues. Zero means
	// 10,000.
	MaxPartitions int
	// Admit is the mutation quota of the client whose request is decided.
	Admit Admit
	// Direct is set for a change of configs that no broker has checked and forwarded.
	Direct bool
	// Logs are the brokers' reports of their logs. The controller sets it.
	Logs *LogReports
	// Voters returns the IDs of the quorum's voters. The controller sets it.
	Voters func() []protocol.NodeID
	// Evictions returns the brokers that are evicted. The controller sets it.
	Evictions func() liveness.Evictions
	// Backlogs returns what a broker has last said about the followers of its partitions. The controller sets it.
	Backlogs func(protocol.NodeID) liveness.Backlogs
	// NowMs returns the time in milliseconds since the Unix epoch. The controller sets it.
	NowMs func() int64
	// NewID returns ids for topics, ACLs and the remote store.
	NewID func() protocol.UUID
	// Rand places replicas.
	Rand placement.Rand
}

func (e *Env) maxPartitions() int { return cmp.Or(e.MaxPartitions, 10_000) }

func (e *Env) evictions() liveness.Evictions {
	if e.Evictions == nil {
		return liveness.Evictions{}
	}
	return e.Evictions()
}

func (e *Env) backlogs(leader protocol.NodeID) liveness.Backlogs {
	if e.Backlogs == nil {
		return liveness.Backlogs{}
	}
	return e.Backlogs(leader)
}

// nowMs returns the time of the image's last record if NowMs is not set.
func (e *Env) nowMs(img *metadata.Image) int64 {
	if e.NowMs == nil {
		return img.TimestampMs()
	}
	return e.NowMs()
}

// topicLayers returns the sources of a topic's configs.
func topicLayers(img *metadata.Image, env Env, topic config.Lookup) config.Layers {
	layers := img.Layers(env.NodeID, env.Static)
	layers.Topic = topic
	return layers
}

// topicValue returns a topic's effective value of a key that always has one.
func topicValue(img *metadata.Image, env Env, topic, name string) config.Value {
	key, ok := config.TopicKey(name)
	if !ok {
		panic("decide: no topic key " + name)
	}
	return key.ValueIn(topicLayers(img, env, img.ConfigsOf(metadata.Resource{Type: metadata.ResourceTopic, Name: topic})))
}

// elrEnabled reports whether replicas that leave an ISR below its minimum stay eligible to lead
// (KIP-966).
func elrEnabled(img *metadata.Image) bool {
	level, _ := img.Feature(feature.ELR)
	return level >= 1
}

// checkBrokerEpoch refuses a request from an earlier incarnation of a broker.
func checkBrokerEpoch(img *metadata.Image, id protocol.NodeID, epoch protocol.BrokerEpoch) (*metadata.Broker, error) {
	b, ok := img.Broker(id)
	if !ok {
		return nil, protocol.Errorf(protocol.ErrStaleBrokerEpoch, "No broker registration found for broker id %d", id)
	}
	if b.Epoch != epoch {
		return nil, protocol.Errorf(protocol.ErrStaleBrokerEpoch,
			"Expected broker epoch %d, but got broker epoch %d", b.Epoch, epoch)
	}
	return b, nil
}
