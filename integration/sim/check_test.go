package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// key names a partition.
type key struct {
	topic     protocol.UUID
	partition int32
}

type brokerLife struct {
	id    protocol.NodeID
	epoch protocol.BrokerEpoch
}

// checks is what has been seen, and what is wrong with it. Invariants have the
// numbers of invariants.md.
type checks struct {
	w *world
	// everyStep is set for scripts, in which a wrong state may last for only a few steps.
	everyStep bool

	counts

	mu         sync.Mutex
	newest     *metadata.Image // of all that are published anywhere
	digests    map[int64]string
	leaders    map[key]map[protocol.LeaderEpoch]protocol.NodeID
	epochs     map[key]protocol.PartitionEpoch // the highest
	partitions map[protocol.UUID]int           // of topics that were ever there
	deleted    map[protocol.UUID]bool
	lives      map[brokerLife]bool // ever registered
	unfenced   map[brokerLife]bool // ever
	acked      map[key]map[int64]string
	highest    map[key]int64 // of all acknowledged offsets
	seen       map[key]map[int64]string
	// committedEnds are beyond all offsets of safe partitions that anybody saw.
	committedEnds map[key]int64
	// evictedAt has the times of the records that have named a broker as evicted.
	evictedAt map[protocol.NodeID][]time.Time
	// observedTo are the offsets up to which observeCompacted has read.
	observedTo map[key]int64
	// askedToDelete are the offsets below which a client has asked to delete the records.
	askedToDelete map[key]int64
	// deletedTo are offsets up to which somebody was told that all is deleted.
	deletedTo map[key]int64
	starts    map[key]map[protocol.LeaderEpoch]int64 // of leader epochs
	blocks    map[int64]bool                         // of producer ids, by their first
	lastLook  time.Time
	balancing balancing
}

func (c *checks) init(w *world) {
	*c = checks{
		w: w, newest: metadata.Empty(), digests: map[int64]string{},
		leaders: map[key]map[protocol.LeaderEpoch]protocol.NodeID{}, epochs: map[key]protocol.PartitionEpoch{},
		partitions: map[protocol.UUID]int{}, deleted: map[protocol.UUID]bool{},
		lives: map[brokerLife]bool{}, unfenced: map[brokerLife]bool{},
		acked: map[key]map[int64]string{}, highest: map[key]int64{}, seen: map[key]map[int64]string{},
		committedEnds: map[key]int64{}, deletedTo: map[key]int64{}, starts: map[key]map[protocol.LeaderEpoch]int64{},
		evictedAt:  map[protocol.NodeID][]time.Time{},
		observedTo: map[key]int64{}, askedToDelete: map[key]int64{}, blocks: map[int64]bool{}, balancing: balancing{inProgress: map[key]*automaticMove{}},
	}
}

func safe(topic string) bool {
	return strings.HasPrefix(topic, "safe") || transactional(topic) || trimmed(topic) || topic == tableTopic || topic == protocol.ShareGroupStateTopic
}

// protected reports whether the load keeps a topic from losing records. Clients may still delete them.
func protected(topic string) bool { return safe(topic) || topic == inputTopic }

// transactional reports whether transactions write to a topic.
func transactional(topic string) bool {
	return topic == ledgerTopic || topic == protocol.OffsetsTopic || topic == protocol.TransactionStateTopic
}

func (w *world) compacted(topic string) bool {
	return w.mix.transactions && (transactional(topic) || topic == tableTopic) && !w.tiered(topic)
}

// hasPolicyCompact also includes __consumer_offsets in the runs whose cleaner never reaches its records.
func (w *world) hasPolicyCompact(topic string) bool {
	return w.compacted(topic) || topic == protocol.OffsetsTopic
}

// safeForClients reports whether a topic is safe and has idempotent producers.
func safeForClients(topic string) bool { return strings.HasPrefix(topic, "safe") }

func (c *checks) newestImage() *metadata.Image {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.newest
}

func (c *checks) committedOffset() int64 { return c.newestImage().Offset() }

// watcher sees every image of a life.
type watcher struct {
	w     *world
	node  protocol.NodeID
	began bool
}

func (v *watcher) Publish(delta *metadata.Delta, img *metadata.Image) {
	c := &v.w.check
	c.mu.Lock()
	defer c.mu.Unlock()
	if img.Offset() < 0 {
		return
	}
	c.equal(v, img)
	for topic := range delta.ChangedTopics() {
		c.topicChanged(v, topic, img)
	}
	if img.Offset() > c.newest.Offset() {
		c.comesBack(c.newest, img)
		c.newest = img
		if c.w.mix.tiered {
			c.w.tiers.noteUntiered(img)
		}
		c.fencedLead(img)
	}
}

// equal is invariant 8. A digest costs the whole image, so not all are compared.
func (c *checks) equal(v *watcher, img *metadata.Image) {
	_, known := c.digests[img.Offset()]
	if img.Offset()%7 != 0 && v.began && !known {
		return
	}
	v.began = true
	digest := img.Digest()
	if !known {
		c.digests[img.Offset()] = digest
	} else if c.digests[img.Offset()] != digest {
		v.w.failf("invariant 8: the image of node %d at offset %d is another than elsewhere", v.node, img.Offset())
	}
}

func (c *checks) topicChanged(v *watcher, topic metadata.TopicChange, img *metadata.Image) {
	for before, after := range topic.Partitions() {
		if after == nil {
			continue
		}
		if img.Offset() > c.newest.Offset() && before != nil {
			v.w.tracef("%s-%d: %s → %s", topic.Name, after.ID, brief(before), brief(after))
		}
		k := key{topic.ID, after.ID}
		if before != nil && (after.LeaderEpoch < before.LeaderEpoch || after.PartitionEpoch < before.PartitionEpoch) {
			v.w.failf("invariant 4: at node %d %s-%d goes from leader epoch %d, partition epoch %d to %d, %d", v.node,
				topic.Name, after.ID, before.LeaderEpoch, before.PartitionEpoch, after.LeaderEpoch, after.PartitionEpoch)
		}
		if !hasConsistentMembers(after) {
			v.w.failf("at node %d the ISR and the ELR of %s-%d are not disjoint sets of replicas: %s", v.node, topic.Name, after.ID, brief(after))
		}
		if after.Leader == protocol.NoNode {
			continue
		}
		of := c.leaders[k]
		if of == nil {
			of = map[protocol.LeaderEpoch]protocol.NodeID{}
			c.leaders[k] = of
		}
		if leader, ok := of[after.LeaderEpoch]; ok && leader != after.Leader {
			v.w.failf("invariant 4: %s-%d has in leader epoch %d the leaders %d and %d", topic.Name, after.ID, after.LeaderEpoch, leader, after.Leader)
		}
		if of[after.LeaderEpoch] != after.Leader {
			c.counts.leaders++
		}
		of[after.LeaderEpoch] = after.Leader
	}
}

// hasConsistentMembers reports whether each member of the ISR and of the ELR is a replica, and is named only once.
func hasConsistentMembers(p *metadata.Partition) bool {
	members := slices.Concat(p.ISR, p.ELR)
	for i, id := range members {
		if !slices.Contains(p.Replicas, id) || slices.Contains(members[:i], id) {
			return false
		}
	}
	return true
}

// committed takes note of a batch that the first node has applied, to an image. What it
// does and undoes again no image shows.
func (c *checks) committed(b batch.Batch, to *metadata.Image) {
	c.mu.Lock()
	defer c.mu.Unlock()
	elr := eligible{image: to, changed: map[key]places{}, newTopics: map[string]protocol.UUID{}}
	configured := to // with the configs that the batch has set so far
	err := record.Each(b, func(e record.Entry) error {
		switch r := e.Record.(type) {
		case *record.RegisterBroker:
			c.lives[brokerLife{r.BrokerID, r.BrokerEpoch}] = true
		case *record.BrokerRegistrationChange:
			if r.Fenced < 0 {
				c.unfenced[brokerLife{r.BrokerID, r.BrokerEpoch}] = true
			}
		case *record.Topic:
			elr.newTopics[r.Name] = r.TopicID
		case *record.RemoveTopic:
			c.deleted[r.TopicID] = true
		case *record.Config:
			delta := metadata.NewDelta(configured)
			if err := delta.Replay(r); err != nil {
				return err
			}
			configured = delta.Apply(to.Offset(), to.Epoch(), to.TimestampMs())
		case *record.Partition:
			c.partitions[r.TopicID] = max(c.partitions[r.TopicID], int(r.PartitionID)+1)
			if c.w.mix.remedies {
				c.w.remedies.noteCreation(r)
			}
		case *record.PartitionChange:
			c.epochs[key{r.TopicID, r.PartitionID}]++
			elr.change(r)
			c.maybeEvicted(r, configured)
			c.w.checkSickness(r, to)
			if c.w.mix.remedies {
				c.w.remedies.noteChange(r)
			}
		case *record.ClearELR:
			for _, k := range elr.clear(r) {
				c.epochs[k]++
			}
		}
		return nil
	})
	if err == nil && c.w.mix.balancer {
		err = c.followMoves(b, to)
	}
	if err != nil {
		c.w.failf("a committed batch can not be read: %v", err)
	}
}

// eligible is who is eligible while a batch is applied to an image: where they are
// cleared the epochs of their partitions go up, and no record names these.
type eligible struct {
	image   *metadata.Image
	changed map[key]places // by the batch
	// newTopics has the topics that the batch has created, by name.
	newTopics map[string]protocol.UUID
}

// places are how many replicas are eligible, and how many led last.
type places struct{ eligible, last int }

func (e eligible) of(k key, p *metadata.Partition) places {
	if now, ok := e.changed[k]; ok || p == nil {
		return now
	}
	return places{len(p.ELR), len(p.LastKnownELR)}
}

func (e eligible) change(r *record.PartitionChange) {
	k := key{r.TopicID, r.PartitionID}
	var p *metadata.Partition
	if t, ok := e.image.TopicByID(r.TopicID); ok {
		p, _ = t.Partition(r.PartitionID)
	}
	now := e.of(k, p)
	if r.ELR != nil {
		now.eligible = len(r.ELR)
	}
	if r.LastKnownELR != nil {
		now.last = len(r.LastKnownELR)
	}
	e.changed[k] = now
}

// clear returns the partitions that had eligible replicas or last leaders, including those that the batch has created.
func (e eligible) clear(r *record.ClearELR) (had []key) {
	named, isNew := e.newTopics[r.TopicName]
	if t, ok := e.image.Topic(r.TopicName); ok && !isNew {
		named = t.ID
	}
	all := maps.Clone(e.changed)
	for t := range e.image.Topics() {
		for p := range t.Partitions() {
			k := key{t.ID, p.ID}
			all[k] = e.of(k, p)
		}
	}
	for k, now := range all {
		if now != (places{}) && (r.TopicName == "" || k.topic == named) {
			had = append(had, k)
			e.changed[k] = places{}
		}
	}
	return had
}

// brief is a partition in a line.
func brief(p *metadata.Partition) string {
	s := fmt.Sprintf("leader %d/%d of %v, ISR %v", p.Leader, p.LeaderEpoch, p.Replicas, p.ISR)
	names := []string{"ELR", "last known", "adding", "removing"}
	for i, ids := range [][]protocol.NodeID{p.ELR, p.LastKnownELR, p.AddingReplicas, p.RemovingReplicas} {
		if len(ids) > 0 {
			s += fmt.Sprintf(", %s %v", names[i], ids)
		}
	}
	return s
}

// comesBack is what a registration does to who has not stopped in order: it may have
// lost records, and is no member of anything on the strength of what it had (KIP-966).
func (c *checks) comesBack(before, img *metadata.Image) {
	for b := range img.Brokers() {
		n := c.w.node(b.ID)
		// Without ELR the last member stays in the ISR until its broker has reported its log.
		if old, ok := before.Broker(b.ID); ok && old.Epoch == b.Epoch || !n.unclean || c.w.mix.withoutELR {
			continue
		}
		n.unclean = false
		for t, p := range img.PartitionsOn(b.ID) {
			if p.Leader == b.ID || slices.Contains(p.ISR, b.ID) || slices.Contains(p.ELR, b.ID) {
				c.w.failf("at offset %d broker %d, which did not stop in order, is back in %s-%d: %s", img.Offset(), b.ID, t.Name, p.ID, brief(p))
			}
		}
	}
}

// fencedLead is invariant 10.
func (c *checks) fencedLead(img *metadata.Image) {
	fenced := func(id protocol.NodeID) bool {
		b, ok := img.Broker(id)
		return !ok || b.Fenced
	}
	elr, _ := img.Feature(feature.ELR)
	for topic := range img.Topics() {
		for p := range topic.Partitions() {
			if p.Leader != protocol.NoNode && fenced(p.Leader) {
				c.w.failf("invariant 10: at offset %d %s-%d is led by %d, which is fenced", img.Offset(), topic.Name, p.ID, p.Leader)
			}
			if p.Leader != protocol.NoNode && !slices.Contains(p.ISR, p.Leader) {
				c.w.failf("at offset %d %s-%d is led by %d, which is not in its ISR %v", img.Offset(), topic.Name, p.ID, p.Leader, p.ISR)
			}
			if elr > 0 && slices.ContainsFunc(p.ISR, fenced) {
				c.w.failf("invariant 10: at offset %d %s-%d has fenced brokers in its ISR %v", img.Offset(), topic.Name, p.ID, p.ISR)
			}
		}
	}
}

// answered looks at an answer as it leaves a node: nothing is said to be done that
// is not committed (invariant 9), and nothing acknowledged that too few have.
func (c *checks) answered(n *node, m *message, req kmsg.Request, out []byte) {
	resp := req.ResponseKind()
	resp.SetVersion(m.version)
	switch m.key {
	case int16(kmsg.Produce):
		if req.(*kmsg.ProduceRequest).Acks != -1 {
			return
		}
	case int16(kmsg.Envelope):
		if m.conn.kind != protocol.ControllerListener || resp.ReadFrom(out) != nil || resp.(*kmsg.EnvelopeResponse).ErrorCode != 0 {
			return
		}
		c.answeredInside(n, req.(*kmsg.EnvelopeRequest), resp.(*kmsg.EnvelopeResponse))
		return
	case int16(kmsg.BrokerRegistration), int16(kmsg.BrokerHeartbeat), int16(kmsg.AlterPartition), int16(kmsg.AllocateProducerIDs):
	default:
		return
	}
	if err := resp.ReadFrom(out); err != nil {
		c.w.failf("node %d answers %s with what can not be read: %v", n.id, kmsg.NameForKey(m.key), err)
		return
	}
	c.done(n, req, resp)
}

func (c *checks) answeredInside(n *node, env *kmsg.EnvelopeRequest, answer *kmsg.EnvelopeResponse) {
	header, body, err := protocol.ParseRequestHeader(env.RequestData)
	if err != nil {
		return
	}
	req := kmsg.RequestForKey(header.Key)
	req.SetVersion(header.Version)
	resp := req.ResponseKind()
	resp.SetVersion(header.Version)
	skip := len(protocol.AppendResponseHeader(nil, header.Key, header.Version, header.CorrelationID))
	if req.ReadFrom(body) != nil || len(answer.ResponseData) < skip || resp.ReadFrom(answer.ResponseData[skip:]) != nil {
		c.w.failf("node %d answers an envelope with what can not be read", n.id)
		return
	}
	c.done(n, req, resp)
}

func (c *checks) done(n *node, req kmsg.Request, resp kmsg.Response) {
	defer c.w.interruptions.suspend()() // The product's goroutine now runs the test's code.
	c.mu.Lock()
	defer c.mu.Unlock()
	early := func(what string, args ...any) {
		c.w.failf("invariant 9: node %d answers that %s, and that is not committed", n.id, fmt.Sprintf(what, args...))
	}
	switch r := resp.(type) {
	case *kmsg.ProduceResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == 0 {
					c.held(n, key{t.TopicID, p.Partition}, p.BaseOffset)
				}
			}
		}
	case *kmsg.BrokerRegistrationResponse:
		of := brokerLife{protocol.NodeID(req.(*kmsg.BrokerRegistrationRequest).BrokerID), protocol.BrokerEpoch(r.BrokerEpoch)}
		if r.ErrorCode == 0 && !c.lives[of] {
			early("broker %d is registered with epoch %d", of.id, of.epoch)
		}
	case *kmsg.BrokerHeartbeatResponse:
		q := req.(*kmsg.BrokerHeartbeatRequest)
		if r.ErrorCode == 0 && !r.IsFenced && !c.unfenced[brokerLife{protocol.NodeID(q.BrokerID), protocol.BrokerEpoch(q.BrokerEpoch)}] {
			early("broker %d is unfenced", q.BrokerID)
		}
	case *kmsg.AlterPartitionResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == 0 && protocol.PartitionEpoch(p.PartitionEpoch) > c.epochs[key{t.TopidID, p.Partition}] {
					early("a partition has epoch %d", p.PartitionEpoch)
				}
			}
		}
	case *kmsg.AllocateProducerIDsResponse:
		if r.ErrorCode == 0 && r.ProducerIDStart+int64(r.ProducerIDLen) > c.newest.NextProducerID() {
			early("producer ids up to %d are given out", r.ProducerIDStart+int64(r.ProducerIDLen))
		}
		if r.ErrorCode == 0 { // B134 of package regressions
			if c.blocks[r.ProducerIDStart] {
				c.w.failf("node %d gives out the producer ids from %d on a second time", n.id, r.ProducerIDStart)
			}
			c.blocks[r.ProducerIDStart] = true
		}
	case *kmsg.CreateTopicsResponse:
		for _, t := range r.Topics {
			if t.ErrorCode == 0 && c.partitions[t.TopicID] == 0 {
				early("%s is created", t.Topic)
			}
		}
	case *kmsg.DeleteTopicsResponse:
		for _, t := range r.Topics {
			if t.ErrorCode == 0 && !c.deleted[t.TopicID] {
				early("a topic is deleted")
			}
		}
	case *kmsg.CreatePartitionsResponse:
		for i, t := range r.Topics {
			if known, ok := c.newest.Topic(t.Topic); ok && t.ErrorCode == 0 && c.partitions[known.ID] < int(req.(*kmsg.CreatePartitionsRequest).Topics[i].Count) {
				early("%s has more partitions", t.Topic)
			}
		}
	}
}

// step looks at the replicas, while everything is at rest.
func (c *checks) step() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.w.mix.tiered {
		c.w.tiers.noteDeletions()
	}
	c.checkRoom()
	if c.steps%4 != 0 && !c.everyStep {
		return
	}
	for topic := range c.newest.Topics() {
		if strings.HasPrefix(topic.Name, restoredPrefix) {
			continue // its leader skips offsets; restoredPartition has the checks
		}
		if c.w.mix.mirrors && !safe(topic.Name) {
			continue // its leader may skip offsets too; mirror.step has the checks
		}
		for p := range topic.Partitions() {
			c.leads(topic, p)
			if c.w.tiered(topic.Name) {
				c.w.tiers.step(topic, p)
			}
		}
	}
	if c.w.mix.backup {
		c.w.backups.step()
	}
}

// log is a node's log of a partition, nil where it has none now.
func (c *checks) log(id protocol.NodeID, topic *metadata.Topic, partition int32) *storage.Log {
	l := c.w.node(id).inspectable()
	if l == nil || l.store == nil {
		return nil
	}
	log, ok := l.store.Get(protocol.TopicPartition{Topic: topic.Name, Partition: partition})
	if !ok || log.TopicID() != topic.ID {
		return nil
	}
	return log
}

// leads is invariants 3 and 4 at who leads by the newest image: everybody in sync
// has what is committed, and nobody else believes to lead this epoch.
func (c *checks) leads(topic *metadata.Topic, p *metadata.Partition) {
	k := key{topic.ID, p.ID}
	for _, id := range p.Replicas {
		l := c.w.node(id).inspectable()
		if l == nil || l.repl == nil {
			continue
		}
		r, ok := l.repl.Partition(topic.ID, p.ID)
		if !ok {
			continue
		}
		hw, hosted := r.HighWatermark()
		isDamaged := l.n.damaged[r.TopicPartition()]
		if hosted && safe(topic.Name) && !c.w.mix.losesRecords() && !isDamaged {
			c.agrees(l, topic, r, hw)
		}
		log := c.log(id, topic, p.ID)
		if log != nil {
			c.noteDirectory(l, k, log)
		}
		if hosted && log != nil && !isDamaged && (c.w.mix.diskErrors || !c.w.mix.diskFaults) { // it cannot read a damaged log
			c.inEpochs(l, topic, p, log, hw)
		}
		if _, _, err := r.EndOffsetForEpoch(p.LeaderEpoch, p.LeaderEpoch); err != nil {
			continue
		}
		if id != p.Leader {
			c.w.failf("invariant 4: node %d leads %s-%d in epoch %d, whose leader is %d", id, topic.Name, p.ID, p.LeaderEpoch, p.Leader)
			return
		}
		if log == nil {
			continue
		}
		c.begins(l, topic, p, log)
		for _, member := range p.ISR {
			if other := c.log(member, topic, p.ID); other != nil && other.LEO() < hw && !c.continuesFromBucket(topic, p, hw) {
				c.w.failf("invariant 3: %s-%d has the high watermark %d, and %d of its ISR %v ends at %d", topic.Name, p.ID, hw, member, p.ISR, other.LEO())
			}
		}
		if start := log.LogStartOffset(); start < c.deletedTo[k] {
			c.w.failf("node %d leads %s-%d from offset %d on, and what is below %d was deleted", id, topic.Name, p.ID, start, c.deletedTo[k])
			return
		}
		if end := c.committedEnds[k]; end > log.LEO() {
			c.w.failf("invariant 1: %s-%d is led in epoch %d by %d, whose log ends at %d, and what is below %d was acknowledged or seen", topic.Name, p.ID, p.LeaderEpoch, id, log.LEO(), end)
			return
		}
	}
}

// whole tells whether everything is back.
func (c *checks) whole() bool {
	if now := time.Now(); now.Sub(c.lastLook) < 100*time.Millisecond {
		return false
	}
	c.lastLook = time.Now()
	return c.missing() == ""
}

// missing says what is not back yet.
func (c *checks) missing() string {
	img := c.newestImage()
	for _, n := range c.w.present() {
		l := n.running()
		if l == nil {
			return fmt.Sprintf("node %d is down", n.id)
		}
		if l.mayFailDisk || n.inspectable() == nil {
			return fmt.Sprintf("the disk of node %d has a fault", n.id)
		}
		if at := l.host.Metadata.Replayer.Image().Offset(); at != img.Offset() {
			return fmt.Sprintf("node %d is at offset %d of %d", n.id, at, img.Offset())
		}
		if !n.broker {
			continue
		}
		if b, ok := img.Broker(n.id); !ok || b.Fenced || b.Epoch != l.broker.Epoch() {
			return fmt.Sprintf("broker %d is fenced", n.id)
		}
	}
	for i := range 2 {
		if name := fmt.Sprintf("safe%d", i); !has(img, name) {
			return name + " is not created"
		}
	}
	for topic := range img.Topics() {
		for p := range topic.Partitions() {
			name := fmt.Sprintf("%s-%d", topic.Name, p.ID)
			if p.Leader < 0 || len(p.ISR) < len(p.Replicas) || len(p.AddingReplicas)+len(p.RemovingReplicas) > 0 {
				return fmt.Sprintf("%s is %+v", name, *p)
			}
			leader := c.log(p.Leader, topic, p.ID)
			for _, id := range p.Replicas {
				log := c.log(id, topic, p.ID)
				if log == nil || leader == nil || log.LEO() != leader.LEO() {
					return name + " is not replicated"
				}
				if (c.w.mix.tiered || c.w.mix.diskErrors) && len(log.Damage()) > 0 {
					return fmt.Sprintf("%s lacks %v on node %d, whose log begins at %d with the segments %v; %s, and the leader begins at %d, locally at %d",
						name, log.Damage(), id, log.LogStartOffset(), log.SegmentExtents(), brief(p), leader.LogStartOffset(), leader.LocalLogStartOffset())
				}
			}
			if wrong := c.misplaced(topic, p); wrong != "" {
				return wrong
			}
			r, ok := c.w.node(p.Leader).running().repl.Partition(topic.ID, p.ID)
			if !ok {
				return name + " has no replica"
			}
			if hw, _ := r.HighWatermark(); hw != leader.LEO() {
				return fmt.Sprintf("%s is committed up to %d of %d", name, hw, leader.LEO())
			}
			k := key{topic.ID, p.ID}
			if i := c.w.load.producers[k]; i != nil && len(i.line) > 0 {
				return fmt.Sprintf("%d batches of producer %d for %s are not acknowledged", len(i.line), i.id, name)
			}
			if r := c.w.load.consumers[k]; r != nil && r.position < leader.LEO() {
				return fmt.Sprintf("the consumer of %s has not seen offset %d", name, r.position)
			}
		}
	}
	return ""
}

// final compares everything, once the cluster is whole.
func (c *checks) final() {
	c.mu.Lock()
	defer c.mu.Unlock()
	var digest string
	for _, n := range c.w.present() {
		if got := n.running().host.Metadata.Replayer.Image().Digest(); digest == "" {
			digest = got
		} else if got != digest {
			c.w.failf("invariant 8: the images differ at the end")
		}
	}
	for topic := range c.newest.Topics() {
		for p := range topic.Partitions() {
			c.finalPartition(topic, p)
		}
	}
	if c.w.failure() != "" { // a replica may lack its log
		return
	}
	for _, n := range c.w.present() {
		if n.broker {
			c.finalConfigs(n)
		}
	}
}
