package metadata

import (
	"iter"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/protocol"
)

// RemoteStore returns the ID under which the cluster keeps its objects in remote storage. It is
// active while klamm.remote.version is finalized. Each activation has a new ID.
func (img *Image) RemoteStore() (id protocol.UUID, active bool) {
	e, _ := img.features.get(featureEntry{name: feature.Remote})
	return e.store, e.store != protocol.UUID{}
}

// RemoteStoreMarked reports whether a broker has found the marker object of the RemoteStore. No
// broker uploads before that, and none creates the marker afterwards.
func (img *Image) RemoteStoreMarked() bool {
	e, _ := img.features.get(featureEntry{name: feature.Remote})
	return e.marked
}

// IsTiered reports whether a topic has remote.storage.enable, which has no broker default. Unless
// the RemoteStore is active, Kafka has tiered the topic.
func (img *Image) IsTiered(topic string) bool {
	key, _ := config.TopicKey("remote.storage.enable")
	value, set := img.Config(Resource{Type: ResourceTopic, Name: topic}, key.Name)
	return set && key.Normalize(value) == "true"
}

// TieredTopics yields the names of the tiered topics, in order.
func (img *Image) TieredTopics() iter.Seq[string] {
	return func(yield func(string) bool) {
		for t := range img.Topics() {
			if img.IsTiered(t.Name) && !yield(t.Name) {
				return
			}
		}
	}
}
