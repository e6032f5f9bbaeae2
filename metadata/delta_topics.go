package metadata

import (
	"fmt"
	"slices"

	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

func (d *Delta) createTopic(r *record.Topic) error {
	if _, ok := d.byName.Get(nameEntry{name: r.Name}); ok {
		return fmt.Errorf("topic %q exists already", r.Name)
	}
	if e, ok := d.byID.Get(idEntry{id: r.TopicID}); ok {
		return fmt.Errorf("topic id %s of %q belongs to topic %q", r.TopicID, r.Name, e.topic.Name)
	}
	d.putTopic(&topicEdit{topic: &Topic{Name: r.Name, ID: r.TopicID}})
	return nil
}

func (d *Delta) putTopic(e *topicEdit) {
	t := e.topic
	d.edits[t.ID] = e
	d.byName.Set(nameEntry{name: t.Name, topic: t})
	d.byID.Set(idEntry{id: t.ID, topic: t})
	d.changedTopics.add(t.ID)
}

// topic returns a topic that the delta may modify.
func (d *Delta) topic(id protocol.UUID) (*topicEdit, error) {
	if e, ok := d.edits[id]; ok {
		return e, nil
	}
	entry, ok := d.byID.Get(idEntry{id: id})
	if !ok {
		return nil, fmt.Errorf("topic id %s is unknown", id)
	}
	e := editTopic(entry.topic)
	d.putTopic(e)
	return e, nil
}

func (d *Delta) removeTopic(r *record.RemoveTopic) error {
	entry, ok := d.byID.Get(idEntry{id: r.TopicID})
	if !ok {
		return fmt.Errorf("topic id %s is unknown", r.TopicID)
	}
	t := entry.topic
	delete(d.edits, t.ID)
	d.byID.Delete(idEntry{id: t.ID})
	d.byName.Delete(nameEntry{name: t.Name})
	d.changedTopics.add(t.ID)
	res := Resource{Type: ResourceTopic, Name: t.Name}
	if _, ok := d.configs.Delete(configEntry{resource: res}); ok {
		d.changedConfigs.add(res)
	}
	return nil
}

func (d *Delta) putPartition(r *record.Partition) error {
	e, err := d.topic(r.TopicID)
	if err != nil {
		return fmt.Errorf("partition %d: %w", r.PartitionID, err)
	}
	if r.PartitionID < 0 || int(r.PartitionID) > e.topic.count {
		return fmt.Errorf("topic %q has %d partitions, but the record is for partition %d",
			e.topic.Name, e.topic.count, r.PartitionID)
	}
	dirs := r.Directories
	if len(dirs) == 0 {
		dirs = make([]protocol.UUID, len(r.Replicas)) // written before KIP-858: the zero ID means migrating
	}
	assigned, isr := d.next.assignments.shared(assignment{r.Replicas, dirs}), r.ISR
	if len(isr) > 0 && slices.Equal(isr, r.Replicas) {
		isr = assigned.replicas // most partitions then hold one list instead of two
	}
	e.put(&Partition{
		ID:               r.PartitionID,
		Replicas:         assigned.replicas,
		Directories:      assigned.directories,
		ISR:              isr,
		ELR:              r.ELR,
		LastKnownELR:     r.LastKnownELR,
		RemovingReplicas: r.RemovingReplicas,
		AddingReplicas:   r.AddingReplicas,
		Leader:           r.Leader,
		LeaderRecovery:   r.LeaderRecovery,
		LeaderEpoch:      r.LeaderEpoch,
		PartitionEpoch:   r.PartitionEpoch,
		UncleanEpoch:     r.UncleanEpoch,
		FormerISR:        r.FormerISR,
		UncleanElections: r.UncleanElections,
	})
	return nil
}

func (d *Delta) changePartition(r *record.PartitionChange) error {
	e, err := d.topic(r.TopicID)
	if err != nil {
		return fmt.Errorf("change of partition %d: %w", r.PartitionID, err)
	}
	old, ok := e.topic.Partition(r.PartitionID)
	if !ok {
		return fmt.Errorf("topic %q has no partition %d to change", e.topic.Name, r.PartitionID)
	}
	e.put(old.Changed(r))
	return nil
}

// clearELR clears the eligible leader replicas. That is an ordinary change for each partition that
// has some, so its partition epoch increases, as in Kafka's TopicDelta.
func (d *Delta) clearELR(r *record.ClearELR) error {
	if r.TopicName != "" {
		entry, ok := d.byName.Get(nameEntry{name: r.TopicName})
		if !ok {
			return fmt.Errorf("topic %q is unknown", r.TopicName)
		}
		return d.clearTopicELR(entry.topic)
	}
	// Collect the topics first, because the trees must not change during a scan.
	var topics []*Topic
	d.byName.Scan(func(e nameEntry) bool { topics = append(topics, e.topic); return true })
	for _, t := range topics {
		if err := d.clearTopicELR(t); err != nil {
			return err
		}
	}
	return nil
}

func (d *Delta) clearTopicELR(t *Topic) error {
	for p := range t.Partitions() {
		next := p
		if len(p.ELR) > 0 || len(p.LastKnownELR) > 0 {
			change := record.NewPartitionChange(t.ID, p.ID)
			change.ELR, change.LastKnownELR = []protocol.NodeID{}, []protocol.NodeID{}
			next = p.Changed(change)
		}
		if complete := p.completeFormerISR(); len(complete) < len(p.FormerISR) {
			next = new(*next)
			next.FormerISR = complete
		}
		if next == p {
			continue
		}
		e, err := d.topic(t.ID)
		if err != nil {
			return err
		}
		e.put(next)
	}
	return nil
}
