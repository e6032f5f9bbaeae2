package decide

import (
	"maps"
	"slices"

	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/cluster/ownfeature"
	"github.com/klamm/klamm/internal/wire/liveness"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// rules are the inputs of a partition's election, apart from its state.
type rules struct {
	// mayLead reports whether a replica is online. Only online replicas are elected.
	mayLead func(id protocol.NodeID, dir protocol.UUID) bool
	// evictions names the brokers that lead or join the ISR only if the partition needs them.
	evictions liveness.Evictions
	// backlogs returns what a leader has said about its followers. It may be nil.
	backlogs func(leader protocol.NodeID) liveness.Backlogs
	// topic is the topic's name.
	topic string
	// minISR is min.insync.replicas. It may exceed the number of replicas; when all of them are in
	// the ISR, none is left for the ELR.
	minISR int
	// elr is eligible.leader.replicas.version ≥ 1.
	elr bool
	// unclean is unclean.leader.election.enable.
	unclean bool
	// immediately is set if an operator requests an unclean election, which waits for no log
	// report.
	immediately bool
	// chosen is the replica that an operator has named, if any.
	chosen *protocol.NodeID
	// logsOf returns a broker's log reports.
	logsOf func(protocol.NodeID) *brokerLogs
	// automatic returns the record of a partition's last automatic move. It may be nil.
	automatic func(partition int32) (balancerstate.Move, bool)
	// isStep is set if the balancer's planner asks for the change.
	isStep bool
	// tiered is remote.storage.enable. The leader of such a topic may continue after the end of its log.
	tiered bool
	// timeMs and metadataOffset say when the decision is made.
	timeMs, metadataOffset int64
}

// behind returns the replicas that lack records which the partition's leader has acknowledged with acks=1.
func (r rules) behind(p *metadata.Partition) []protocol.NodeID {
	if r.backlogs == nil {
		return nil
	}
	return r.backlogs(p.Leader).Behind(protocol.TopicPartition{Topic: r.topic, Partition: p.ID})
}

func (r rules) automaticMove(partition int32) (balancerstate.Move, bool) {
	if r.automatic == nil {
		return balancerstate.Move{}, false
	}
	return r.automatic(partition)
}

// movesOf returns rules.automatic for a topic.
func movesOf(img *metadata.Image, t *metadata.Topic) func(int32) (balancerstate.Move, bool) {
	if !ownfeature.Cluster.IsFinalized(img) {
		return nil
	}
	return func(partition int32) (balancerstate.Move, bool) { return balancerstate.Recorded(img, t, partition) }
}

// recovering is the leader recovery state of a leader that may lack committed records (KIP-704).
const recovering int8 = 1

// target is the intended state of a partition. targetOf initializes it from the current state. Its
// slices are replaced, never modified.
type target struct {
	isr                        []protocol.NodeID
	replicas, adding, removing []protocol.NodeID
	// dirs holds the directories of new or moving replicas. The others keep theirs.
	dirs     map[protocol.NodeID]protocol.UUID
	recovery int8
	// lost is a replica that may have lost committed records in an unclean shutdown, or NoNode.
	lost protocol.NodeID
	// preferred requests the first replica as the leader (KIP-460). Otherwise a leader that may
	// lead stays.
	preferred bool
}

func targetOf(p *metadata.Partition) target {
	return target{
		isr: p.ISR, replicas: p.Replicas, adding: p.AddingReplicas, removing: p.RemovingReplicas,
		recovery: p.LeaderRecovery, lost: protocol.NoNode,
	}
}

// directory returns the directory of a replica in the target.
func (t *target) directory(p *metadata.Partition, id protocol.NodeID) protocol.UUID {
	if dir, ok := t.dirs[id]; ok {
		return dir
	}
	if i := slices.Index(p.Replicas, id); i >= 0 && i < len(p.Directories) {
		return p.Directories[i]
	}
	return protocol.MigratingDir
}

func (t *target) setDirectory(id protocol.NodeID, dir protocol.UUID) {
	dirs := map[protocol.NodeID]protocol.UUID{}
	maps.Copy(dirs, t.dirs)
	dirs[id], t.dirs = dir, dirs
}

// partitionChange returns the record that changes a partition to the target, and elects a new
// leader if the current one may no longer lead. It returns nil if nothing changes. It completes a
// reassignment whose added replicas are in the target's ISR.
//
// The order of preference is: the current leader; an ISR member in assignment order; if the ISR is
// empty, an eligible leader replica; the result of recoverLeader. A leader from outside the ISR
// starts an ISR of one, marked as recovering if it may lack committed records.
func partitionChange(topic protocol.UUID, p *metadata.Partition, want target, r rules) *record.PartitionChange {
	rec := record.NewPartitionChange(topic, p.ID)
	if want.completeReassignment(p, r) {
		rec.Cause = reassigned
	}
	isr := want.isr
	elr := eligible(p, want, r)
	elected := election{leader: electClean(p, want, elr, r)}
	if elected.leader == protocol.NoNode {
		elected = recoverLeader(topic, p, want, elr, r)
	}
	leader := elected.leader

	if leader != p.Leader || !containsAll(want.replicas, p.Replicas) {
		// A removed replica stops when it sees a new leader epoch, so bump the epoch even if the
		// leader stays.
		rec.Leader = leader
	}
	switch {
	case elected.cause != "":
		isr, elr, rec.Cause = []protocol.NodeID{leader}, nil, elected.cause
		want.recovery = 0
		if elected.lossy {
			want.recovery = recovering
			rec.UncleanElections = candidatesOf(topic, p, want, r).describeUnclean(p, leader, r)
		}
		if !r.mayLead(leader, want.directory(p, leader)) {
			want.setDirectory(leader, elected.directory) // the replica had withdrawn, or its disk is new
		}
	case leader != protocol.NoNode && !slices.Contains(isr, leader):
		isr, elr = []protocol.NodeID{leader}, clusterstate.Without(elr, leader)
	}
	// Without ELR the last member stays in the ISR, which is the only record of who has all
	// committed records.
	if len(isr) == 0 && !r.elr {
		isr = p.ISR
	}
	if !slices.Equal(isr, p.ISR) {
		rec.ISR = notNil(isr)
	}
	if !slices.Equal(elr, p.ELR) {
		rec.ELR = notNil(elr)
	}
	if want.recovery != p.LeaderRecovery {
		rec.LeaderRecovery = want.recovery
	}
	setLastKnownLeader(rec, p, isr, leader, want.replicas, r)
	setAssignment(rec, p, want)
	if isNeutral(rec) {
		return nil
	}
	return rec
}

// setAssignment records the changes of the replicas and their directories.
func setAssignment(rec *record.PartitionChange, p *metadata.Partition, want target) {
	dirs := make([]protocol.UUID, len(want.replicas))
	for i, id := range want.replicas {
		dirs[i] = want.directory(p, id)
	}
	if !slices.Equal(dirs, p.Directories) {
		rec.Directories = dirs
	}
	if !slices.Equal(want.replicas, p.Replicas) {
		rec.Replicas = want.replicas
	}
	if !slices.Equal(want.adding, p.AddingReplicas) {
		rec.AddingReplicas = notNil(want.adding)
	}
	if !slices.Equal(want.removing, p.RemovingReplicas) {
		rec.RemovingReplicas = notNil(want.removing)
	}
}

// commits reports whether a leader with an ISR commits records. Below min.insync.replicas it does
// if the ISR lacks only replicas that a reassignment adds.
func (t *target) commits(isr []protocol.NodeID, r rules) bool {
	return len(isr) >= r.minISR || (len(isr) > 0 && containsAll(isr, clusterstate.Without(t.replicas, t.adding...)))
}

// eligible returns the ELR for the target's ISR. The replicas that were in the ISR when it fell
// below the minimum have all committed records, because nothing is committed below the minimum.
func eligible(p *metadata.Partition, want target, r rules) []protocol.NodeID {
	if !r.elr || want.commits(want.isr, r) {
		return nil
	}
	var elr []protocol.NodeID
	for _, id := range slices.Concat(p.ELR, p.ISR) {
		if id != want.lost && slices.Contains(want.replicas, id) && !slices.Contains(want.isr, id) && !slices.Contains(elr, id) {
			elr = append(elr, id)
		}
	}
	slices.Sort(elr)
	return elr
}

// electClean returns a leader that has all committed records, or NoNode. A new leader is, if possible, a replica
// that is not behind, and among those a replica that is not evicted.
func electClean(p *metadata.Partition, want target, elr []protocol.NodeID, r rules) protocol.NodeID {
	online := func(id protocol.NodeID) bool {
		return slices.Contains(want.replicas, id) && r.mayLead(id, want.directory(p, id))
	}
	clean := func(id protocol.NodeID) bool {
		if len(want.isr) == 0 { // The members of the ELR have all committed records too (KIP-966).
			return slices.Contains(elr, id) && online(id)
		}
		return slices.Contains(want.isr, id) && online(id)
	}
	healthy := func(id protocol.NodeID) bool { return clean(id) && !slices.Contains(r.evictions.Evicted, id) }
	if want.preferred && healthy(want.replicas[0]) && !slices.Contains(r.behind(p), want.replicas[0]) {
		return want.replicas[0]
	}
	if clean(p.Leader) {
		return p.Leader
	}
	complete := clusterstate.Without(want.replicas, r.behind(p)...)
	for _, candidates := range [][]protocol.NodeID{complete, want.replicas} {
		if i := slices.IndexFunc(candidates, healthy); i >= 0 {
			return candidates[i]
		}
		if i := slices.IndexFunc(candidates, clean); i >= 0 {
			return candidates[i]
		}
	}
	return protocol.NoNode
}

// setLastKnownLeader records the leader at the time that the ISR became empty. It clears that once
// there is a leader again, or once that broker is no longer a replica and so cannot return.
func setLastKnownLeader(
	rec *record.PartitionChange,
	p *metadata.Partition,
	isr []protocol.NodeID,
	leader protocol.NodeID,
	replicas []protocol.NodeID,
	r rules,
) {
	switch {
	case !r.elr, leader != protocol.NoNode, !containsAll(replicas, p.LastKnownELR):
		if len(p.LastKnownELR) > 0 {
			rec.LastKnownELR = []protocol.NodeID{}
		}
	case len(isr) == 0 && p.Leader != protocol.NoNode && !slices.Equal(p.LastKnownELR, []protocol.NodeID{p.Leader}):
		rec.LastKnownELR = []protocol.NodeID{p.Leader}
	}
}

func isNeutral(r *record.PartitionChange) bool {
	return r.Leader == record.LeaderUnchanged && r.LeaderRecovery == record.RecoveryUnchanged &&
		r.ISR == nil && r.ELR == nil && r.LastKnownELR == nil && r.Replicas == nil &&
		r.RemovingReplicas == nil && r.AddingReplicas == nil && r.Directories == nil
}

// rulesFor collects a topic's rules from the image. mayLead may differ from the image, because a
// broker's state is about to change.
func rulesFor(img *metadata.Image, env Env, t *metadata.Topic, mayLead func(protocol.NodeID) bool) rules {
	return rules{
		minISR:  int(topicValue(img, env, t.Name, minISRKey).Int),
		elr:     elrEnabled(img),
		unclean: topicValue(img, env, t.Name, "unclean.leader.election.enable").Bool,
		mayLead: func(id protocol.NodeID, dir protocol.UUID) bool {
			return mayLead(id) && clusterstate.IsDirOnline(img, id, dir)
		},
		evictions:      env.evictions(),
		backlogs:       env.Backlogs,
		topic:          t.Name,
		logsOf:         func(id protocol.NodeID) *brokerLogs { return env.Logs.of(img, id) },
		automatic:      movesOf(img, t),
		tiered:         topicValue(img, env, t.Name, "remote.storage.enable").Bool,
		timeMs:         env.nowMs(img),
		metadataOffset: img.Offset(),
	}
}

// rulesCache computes each topic's rules once, given partitions that are grouped by topic.
type rulesCache struct {
	img     *metadata.Image
	env     Env
	mayLead func(protocol.NodeID) bool
	topic   *metadata.Topic
	rules   rules
	// inherited is set if rules are those of any topic without configs of its own.
	inherited bool
}

// activeRules returns the rules under which every active broker may lead, except the given one.
func activeRules(img *metadata.Image, env Env, except protocol.NodeID) rulesCache {
	return rulesCache{img: img, env: env, mayLead: func(id protocol.NodeID) bool { return id != except && clusterstate.IsActive(img, id) }}
}

func (c *rulesCache) of(t *metadata.Topic) rules {
	if c.topic == t {
		return c.rules
	}
	inherits := !hasConfigs(c.img, t)
	if !inherits || !c.inherited {
		c.rules = rulesFor(c.img, c.env, t, c.mayLead)
	}
	c.topic, c.inherited = t, inherits
	c.rules.topic, c.rules.automatic = t.Name, movesOf(c.img, t)
	return c.rules
}

func hasConfigs(img *metadata.Image, t *metadata.Topic) bool {
	for range img.Configs(metadata.Resource{Type: metadata.ResourceTopic, Name: t.Name}) {
		return true
	}
	return false
}

// hosted is a partition and its topic.
type hosted struct {
	topic     *metadata.Topic
	partition *metadata.Partition
}

// Leaving lists the partitions that a broker still has to leave, if they are too many for one
// decision. Decisions consume it. nil and the zero value mean that the list has not been built yet.
type Leaving struct {
	rest []partitionID
}

type partitionID struct {
	topic     protocol.UUID
	partition int32
}

// list builds the list. If it is too long for one decision, the partitions that the broker leads
// come first, because they are unavailable until then.
func (l *Leaving) list(img *metadata.Image, broker protocol.NodeID, lostRecords bool, most int) {
	var led, others []partitionID
	for t, p := range img.PartitionsOn(broker) {
		if !hasToLeave(p, broker, lostRecords) {
			continue
		}
		id := partitionID{t.ID, p.ID}
		l.rest = append(l.rest, id)
		if p.Leader == broker {
			led = append(led, id)
		} else {
			others = append(others, id)
		}
	}
	if len(l.rest) > most {
		l.rest = append(led, others...)
	}
}

func hasToLeave(p *metadata.Partition, broker protocol.NodeID, lostRecords bool) bool {
	losesEligibility := lostRecords && slices.Contains(p.ELR, broker)
	return p.Leader == broker || slices.Contains(p.ISR, broker) || losesEligibility
}

// leaveISRs returns the changes that remove a broker from its partitions: as the leader, from the
// ISR and, if it may have lost records, from the ELR. If more is true, the caller must call it
// again after these changes are applied.
func leaveISRs(img *metadata.Image, env Env, broker protocol.NodeID, lostRecords bool, l *Leaving) (records []record.Record, more bool) {
	if l == nil {
		l = new(Leaving)
	}
	cache := activeRules(img, env, broker)
	lost := protocol.NoNode
	if lostRecords {
		lost = broker
	}
	change := func(id partitionID) *record.PartitionChange {
		t, ok := img.TopicByID(id.topic)
		if !ok {
			return nil // deleted since it was listed
		}
		p, ok := t.Partition(id.partition)
		if !ok || !hasToLeave(p, broker, lostRecords) {
			return nil
		}
		want := targetOf(p)
		want.isr, want.lost = clusterstate.Without(p.ISR, broker), lost
		return partitionChange(t.ID, p, want, cache.of(t))
	}
	for {
		complete := len(l.rest) == 0
		if complete {
			l.list(img, broker, lostRecords, env.maxPartitions())
		}
		for ; len(l.rest) > 0; l.rest = l.rest[1:] {
			if len(records) == env.maxPartitions() {
				return records, true
			}
			if rec := change(l.rest[0]); rec != nil {
				records = append(records, rec)
			}
		}
		// Partitions that the broker joined while the list was processed go on the next list.
		if complete || len(records) > 0 {
			return records, !complete
		}
	}
}

// electLeaderless returns the elections of the offline partitions that can have a leader now that
// broker is back.
func electLeaderless(img *metadata.Image, env Env, broker protocol.NodeID) []record.Record {
	cache := rulesCache{img: img, env: env, mayLead: func(id protocol.NodeID) bool {
		return id == broker || clusterstate.IsActive(img, id)
	}}
	var records []record.Record
	for t, p := range img.PartitionsOn(broker) {
		if p.Leader != protocol.NoNode {
			continue
		}
		if len(records) == env.maxPartitions() {
			break // ElectLeaderless does the rest
		}
		if rec := partitionChange(t.ID, p, targetOf(p), cache.of(t)); rec != nil {
			records = append(records, rec)
		}
	}
	return records
}

// notNil turns nil, which means unchanged in a record, into an empty list.
func notNil(ids []protocol.NodeID) []protocol.NodeID {
	if ids == nil {
		return []protocol.NodeID{}
	}
	return ids
}

func containsAll(ids, all []protocol.NodeID) bool {
	for _, id := range all {
		if !slices.Contains(ids, id) {
			return false
		}
	}
	return true
}
