package metadata

import (
	"fmt"
	"iter"
	"slices"

	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// Delta builds the next image from records. It is not safe for concurrent use.
type Delta struct {
	base *Image
	next Image // its tables are stale until Apply; the trees below are current

	features    tree[featureEntry]
	brokers     tree[brokerEntry]
	controllers tree[*Controller]
	byName      tree[nameEntry]
	byID        tree[idEntry]
	configs     tree[configEntry]
	quotas      tree[quotaEntry]
	acls        tree[*record.AccessControlEntry]
	aclIndex    tree[aclEntry]
	scram       tree[*record.UserScramCredential]
	tokens      tree[*record.DelegationToken]

	edits map[protocol.UUID]*topicEdit // topics that may still be modified in place

	// The differences from base, in the order of their first change, without duplicates.
	changedTopics   changes[protocol.UUID]
	changedBrokers  changes[protocol.NodeID]
	changedConfigs  changes[Resource]
	changedFeatures bool
	changedACLs     bool

	// unfencedBrokers has the changed brokers that were unfenced after any record.
	unfencedBrokers changes[protocol.NodeID]
}

// changes is a set that keeps insertion order.
type changes[K comparable] struct {
	keys []K
	seen map[K]struct{} // nil until the first call of add
}

func (c *changes[K]) add(key K) {
	if c.seen == nil {
		c.seen = make(map[K]struct{}, len(c.keys))
		for _, k := range c.keys {
			c.seen[k] = struct{}{}
		}
	}
	if _, ok := c.seen[key]; ok {
		return
	}
	c.seen[key] = struct{}{}
	c.keys = append(c.keys, key)
}

func (c *changes[K]) addAll(other changes[K]) {
	for _, key := range other.keys {
		c.add(key)
	}
}

// NewDelta returns an empty delta on top of img.
func NewDelta(img *Image) *Delta {
	return &Delta{
		base:        img,
		next:        *img,
		features:    edit(img.features),
		brokers:     edit(img.brokers),
		controllers: edit(img.controllers),
		byName:      edit(img.byName),
		byID:        edit(img.byID),
		configs:     edit(img.configs),
		quotas:      edit(img.quotas),
		acls:        edit(img.acls),
		aclIndex:    edit(img.aclIndex),
		scram:       edit(img.scram),
		tokens:      edit(img.tokens),
		edits:       make(map[protocol.UUID]*topicEdit),
	}
}

// Whole returns the delta from the empty image to img, without a replay.
func Whole(img *Image) *Delta {
	d := NewDelta(img)
	d.base = Empty()
	d.changedTopics.keys = make([]protocol.UUID, 0, img.NumTopics())
	for t := range img.Topics() {
		d.changedTopics.keys = append(d.changedTopics.keys, t.ID)
	}
	for b := range img.Brokers() {
		d.changedBrokers.add(b.ID)
	}
	for res := range img.ConfigResources() {
		d.changedConfigs.add(res)
	}
	for range img.Features() {
		d.changedFeatures = true
	}
	for range img.ACLs() {
		d.changedACLs = true
		break
	}
	return d
}

// Merged returns one delta with the changes of earlier and then those of d. Each must start
// from the image that the one before it produced. The result must not be replayed into.
func (d *Delta) Merged(earlier []*Delta) *Delta {
	merged := *d
	merged.changedTopics, merged.changedBrokers, merged.changedConfigs = changes[protocol.UUID]{}, changes[protocol.NodeID]{}, changes[Resource]{}
	merged.unfencedBrokers = changes[protocol.NodeID]{}
	for i, part := range slices.Concat(earlier, []*Delta{d}) {
		if i == 0 {
			merged.base = part.base
		}
		merged.changedTopics.addAll(part.changedTopics)
		merged.changedBrokers.addAll(part.changedBrokers)
		merged.unfencedBrokers.addAll(part.unfencedBrokers)
		merged.changedConfigs.addAll(part.changedConfigs)
		merged.changedFeatures = merged.changedFeatures || part.changedFeatures
		merged.changedACLs = merged.changedACLs || part.changedACLs
	}
	return &merged
}

// Base returns the image that the delta started from.
func (d *Delta) Base() *Image { return d.base }

// Replay applies one record. An error names the object that the record does not fit, and leaves the
// delta unusable.
func (d *Delta) Replay(rec record.Record) error {
	switch r := rec.(type) {
	case *record.RegisterBroker:
		d.registerBroker(r)
		return nil
	case *record.UnregisterBroker:
		return d.unregisterBroker(r)
	case *record.BrokerRegistrationChange:
		return d.changeBroker(r)
	case *record.FenceBroker:
		return d.fence(r.BrokerID, r.Epoch, true)
	case *record.UnfenceBroker:
		return d.fence(r.BrokerID, r.Epoch, false)
	case *record.RegisterController:
		d.registerController(r)
		return nil
	case *record.UnregisterController:
		return d.unregisterController(r)
	case *record.Topic:
		return d.createTopic(r)
	case *record.RemoveTopic:
		return d.removeTopic(r)
	case *record.Partition:
		return d.putPartition(r)
	case *record.PartitionChange:
		return d.changePartition(r)
	case *record.ClearELR:
		return d.clearELR(r)
	case *record.Config:
		d.setConfig(r)
		return nil
	case *record.FeatureLevel:
		d.setFeature(r)
		return nil
	case *record.ProducerIDs:
		d.next.nextProducerID = r.NextProducerID
		return nil
	case *record.ClientQuota:
		d.setQuota(r)
		return nil
	case *record.AccessControlEntry:
		d.setACL(withoutCause(r))
		return nil
	case *record.RemoveAccessControlEntry:
		return d.removeACL(r)
	case *record.UserScramCredential:
		d.scram.Set(withoutCause(r))
		return nil
	case *record.RemoveUserScramCredential:
		d.removeScram(r)
		return nil
	case *record.DelegationToken:
		d.tokens.Set(withoutCause(r))
		return nil
	case *record.RemoveDelegationToken:
		d.removeToken(r)
		return nil
	case *record.ZKMigrationState:
		return nil // found in logs that were migrated from ZooKeeper; no longer relevant
	case *record.NoOp, *record.BeginTransaction, *record.EndTransaction, *record.AbortTransaction:
		return nil // they do not change the image
	}
	return fmt.Errorf("record %T (id %d) cannot be applied to an image", rec, rec.ID())
}

// Apply returns the image with everything replayed so far, as of the given last record. More
// records may be replayed afterwards.
func (d *Delta) Apply(offset int64, epoch protocol.ControllerEpoch, timestampMs int64) *Image {
	img := d.next
	img.offset, img.epoch, img.timestampMs = offset, epoch, timestampMs
	if d.changedFeatures {
		img.featuresOffset = offset
	}
	img.features = freeze(d.features)
	img.brokers = freeze(d.brokers)
	img.controllers = freeze(d.controllers)
	img.byName = freeze(d.byName)
	img.byID = freeze(d.byID)
	img.configs = freeze(d.configs)
	img.quotas = freeze(d.quotas)
	img.acls = freeze(d.acls)
	img.aclIndex = freeze(d.aclIndex)
	img.scram = freeze(d.scram)
	img.tokens = freeze(d.tokens)
	clear(d.edits) // the image now shares those topics, so they must not be modified
	return &img
}

// TopicChange is a topic that differs between the delta's base and now.
type TopicChange struct {
	ID   protocol.UUID
	Name string
	Old  *Topic // nil if the topic was created
	New  *Topic // nil if the topic was deleted
}

// Partitions yields the old and new state of each changed partition. nil means absent.
func (c TopicChange) Partitions() iter.Seq2[*Partition, *Partition] {
	return changedPartitions(c.Old, c.New)
}

// ChangedTopics yields the topics that were created, deleted or changed, in the order of their
// first change. A topic that was created and deleted again is omitted.
func (d *Delta) ChangedTopics() iter.Seq[TopicChange] {
	return func(yield func(TopicChange) bool) {
		for _, id := range d.changedTopics.keys {
			before, _ := d.base.TopicByID(id)
			e, _ := d.byID.Get(idEntry{id: id})
			change := TopicChange{ID: id, Old: before, New: e.topic}
			switch {
			case change.New != nil:
				change.Name = change.New.Name
			case change.Old != nil:
				change.Name = change.Old.Name
			default:
				continue
			}
			if !yield(change) {
				return
			}
		}
	}
}

// WasUnfenced reports whether a replayed record has left a broker unfenced, even if a later record has fenced it again.
func (d *Delta) WasUnfenced(id protocol.NodeID) bool {
	return slices.Contains(d.unfencedBrokers.keys, id)
}

// ChangedBrokers yields the old and new state of each changed registration. nil means absent.
func (d *Delta) ChangedBrokers() iter.Seq2[*Broker, *Broker] {
	return func(yield func(before, after *Broker) bool) {
		for _, id := range d.changedBrokers.keys {
			before, _ := d.base.Broker(id)
			after, _ := d.brokers.Get(brokerEntry{id: id})
			if before != after.broker && !yield(before, after.broker) {
				return
			}
		}
	}
}

// ChangedConfigs yields the resources whose configs were touched.
func (d *Delta) ChangedConfigs() iter.Seq[Resource] {
	return func(yield func(Resource) bool) {
		for _, res := range d.changedConfigs.keys {
			if !yield(res) {
				return
			}
		}
	}
}

// FeaturesChanged reports whether a feature level was recorded.
func (d *Delta) FeaturesChanged() bool { return d.changedFeatures }

// ACLsChanged reports whether an ACL was added or removed.
func (d *Delta) ACLsChanged() bool { return d.changedACLs }
