package balancerstate

import (
	"slices"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// Obstacle says why a partition's replica must not move. It is a predicate whose subject is the partition.
type Obstacle string

// The obstacles that the image shows. None is the empty text.
const (
	None            Obstacle = ""
	Excluded        Obstacle = "matches " + config.BalancerExcludeKey
	TakenOver       Obstacle = "was taken over by an operator, so the balancer leaves it alone for an hour"
	Reassigning     Obstacle = "is being reassigned; see klamm partition reassign status"
	NoLeader        Obstacle = "has no leader; see klamm partition recover"
	OnlyReplicaDown Obstacle = "has its only replica on a broker or log directory that is down; bring that back, or delete the topic"
	OneReplica      Obstacle = "has only one replica; raise its replication factor, or use klamm partition move"
	UnderReplicated Obstacle = "is under-replicated; see klamm cluster health"
	HasWithdrawn    Obstacle = "has a replica that has withdrawn from elections; see klamm cluster health"
	OperatorIsBusy  Obstacle = "must wait for the reassignments that an operator has started"
	WideOutage      Obstacle = "is not repaired while a third of the brokers or a whole rack is down; start them, or use klamm broker decommission"
	NotAReplacement Obstacle = "would not have exactly one replica replaced"
	ReplicaIsUp     Obstacle = "has no replica that is down on that broker"
	TargetRefuses   Obstacle = "cannot move to a broker that is down or cordoned"
)

// Rules are the conditions of an automatic move that an image can show.
type Rules struct {
	img      *metadata.Image
	settings Settings
	// OperatorIsBusy is set while a reassignment that is not the balancer's is in progress.
	OperatorIsBusy bool
	// WideOutage is set while the brokers that are down suggest a failed zone or network.
	WideOutage bool
	// Moves counts the automatic moves in progress.
	Moves int
	// Holders are the brokers that have replicas, sorted. They need not be registered.
	Holders []protocol.NodeID
	// Replaceable are those of them that have a replica which the balancer could replace. Any other one
	// that is down has been replaced as far as it can be, and must not hold the balancer back permanently.
	Replaceable []protocol.NodeID
}

// NewRules reads all partitions once.
func NewRules(img *metadata.Image, s Settings) *Rules {
	r := &Rules{img: img, settings: s}
	for t := range img.Topics() {
		isExcluded := s.Excludes(t.Name)
		for p := range t.Partitions() {
			r.Holders = withAll(r.Holders, p.Replicas)
			if !isExcluded && len(p.Replicas) > 1 {
				r.Replaceable = withAll(r.Replaceable, p.Replicas)
			}
			if _, automatic := InProgress(img, t, p); automatic {
				r.Moves++
			} else if clusterstate.IsReassigning(p) {
				r.OperatorIsBusy = true
			}
		}
	}
	r.WideOutage = r.isWideOutage()
	return r
}

// withAll adds IDs to a sorted set.
func withAll(set, ids []protocol.NodeID) []protocol.NodeID {
	for _, id := range ids {
		if at, found := slices.BinarySearch(set, id); !found {
			set = slices.Insert(set, at, id)
		}
	}
	return set
}

// isWideOutage reports whether several brokers are down that make up a third of the cluster, or a
// whole rack. Copying their replicas would overload the others. A broker that has been replaced does not
// count, nor does an unregistered one, which has been given up.
func (r *Rules) isWideOutage() bool {
	type count struct{ all, down int }
	var cluster count
	racks := make(map[string]count)
	for b := range r.img.Brokers() {
		down := 0
		if b.Fenced {
			if !slices.Contains(r.Replaceable, b.ID) {
				continue
			}
			down = 1
		}
		cluster = count{cluster.all + 1, cluster.down + down}
		if b.Rack != nil && *b.Rack != "" {
			racks[*b.Rack] = count{racks[*b.Rack].all + 1, racks[*b.Rack].down + down}
		}
	}
	for _, rack := range racks {
		if rack.down > 1 && rack.down == rack.all {
			return true
		}
	}
	return cluster.down > 1 && 3*cluster.down >= cluster.all
}

// IsDown reports whether a replica's broker is fenced or unregistered, or its log directory offline.
func IsDown(img *metadata.Image, p *metadata.Partition, id protocol.NodeID) bool {
	b, registered := img.Broker(id)
	at := slices.Index(p.Replicas, id)
	return !registered || b.Fenced || (at >= 0 && at < len(p.Directories) && !clusterstate.IsDirOnline(img, id, p.Directories[at]))
}

// Accepts reports whether a broker can get a new replica.
func Accepts(img *metadata.Image, id protocol.NodeID) bool {
	b, _ := img.Broker(id)
	return clusterstate.IsActive(img, id) && !clusterstate.IsCordoned(b)
}

// CheckPartition says why no replica of a partition may move for a reason.
func (r *Rules) CheckPartition(t *metadata.Topic, p *metadata.Partition, reason Reason) Obstacle {
	m, recorded := Recorded(r.img, t, p.ID)
	automatic := recorded && m.Is(p.AddingReplicas, p.RemovingReplicas)
	switch {
	case r.settings.Excludes(t.Name):
		return Excluded
	case recorded && m.TakenOver && (reason != Repair || m.Reason == Repair):
		// An operator who has changed another kind of move has not decided against a repair.
		return TakenOver
	case clusterstate.IsReassigning(p) && (!automatic || reason != Repair):
		return Reassigning
	case len(p.Replicas) == 1 && IsDown(r.img, p, p.Replicas[0]):
		return OnlyReplicaDown
	case p.Leader == protocol.NoNode:
		return NoLeader
	case len(p.Replicas)-len(p.AddingReplicas) < 2:
		// The new replica joins the ISR before its records are synced, so a power loss could take them.
		return OneReplica
	case reason == Repair && r.WideOutage:
		return WideOutage
	case reason == Repair:
		return None
	case r.OperatorIsBusy:
		return OperatorIsBusy
	case reason == Relief && slices.ContainsFunc(p.Replicas, func(id protocol.NodeID) bool { return r.mayRelieveWithdrawn(p, id) }):
		return None
	}
	return checkReplicas(p)
}

// checkReplicas requires that all replicas are in sync and can be elected.
func checkReplicas(p *metadata.Partition) Obstacle {
	switch {
	case len(p.ISR) < len(p.Replicas):
		return UnderReplicated
	case slices.Contains(p.Directories, protocol.LostDir):
		return HasWithdrawn
	}
	return None
}

// mayRelieveWithdrawn reports whether a replica on a running broker has withdrawn, as all on a full disk
// do, while the others are in sync. The image does not show why it has withdrawn, so the planner checks that.
func (r *Rules) mayRelieveWithdrawn(p *metadata.Partition, id protocol.NodeID) bool {
	return IsDown(r.img, p, id) && clusterstate.IsActive(r.img, id) &&
		!slices.ContainsFunc(p.Replicas, func(other protocol.NodeID) bool { return other != id && !slices.Contains(p.ISR, other) })
}

// CheckSource says why one replica of a partition may not move for a reason. A relief must take a withdrawn replica first.
func (r *Rules) CheckSource(t *metadata.Topic, p *metadata.Partition, reason Reason, from protocol.NodeID) Obstacle {
	obstacle := r.CheckPartition(t, p, reason)
	if obstacle == None && reason == Relief && !r.mayRelieveWithdrawn(p, from) {
		return checkReplicas(p)
	}
	return obstacle
}

// Check says why a move must not start. A partition that is moving already keeps its new replica.
func (r *Rules) Check(t *metadata.Topic, p *metadata.Partition, m Move) Obstacle {
	if obstacle := r.CheckSource(t, p, m.Reason, m.From); obstacle != None {
		return obstacle
	}
	isNew := !slices.Contains(p.Replicas, m.To)
	if clusterstate.IsReassigning(p) {
		isNew = p.AddingReplicas[0] == m.To
	}
	switch {
	case !isNew || m.From == m.To || !slices.Contains(p.Replicas, m.From):
		return NotAReplacement
	case m.Reason == Repair && (!IsDown(r.img, p, m.From) || slices.Contains(p.ISR, m.From)):
		return ReplicaIsUp
	case !Accepts(r.img, m.To):
		return TargetRefuses
	}
	return None
}

// Confirms reports whether a step's move is the partition's repair in progress, and has its new replica in sync.
// Such a step starts no copy, so neither the mode, a pause nor the conditions of Check apply to it.
func Confirms(img *metadata.Image, t *metadata.Topic, p *metadata.Partition, m Move) bool {
	repair, inProgress := InProgress(img, t, p)
	return inProgress && repair == m && m.Reason == Repair && slices.Contains(p.ISR, m.To)
}

// MayComplete reports whether a move may remove its old replica. replicas and isr are those after
// the move, and oldIsLost says that the old replica has been down for the whole delay. Kafka's rule
// needs only the new replica in sync, and so could exchange a good replica for an unsynced one while
// those that stay have failed.
func (m Move) MayComplete(replicas, isr []protocol.NodeID, oldIsLost bool) bool {
	if m.Reason == Repair && oldIsLost {
		return slices.Contains(isr, m.To) && len(isr) > 1
	}
	return !slices.ContainsFunc(replicas, func(id protocol.NodeID) bool { return !slices.Contains(isr, id) })
}

// MayCancel reports whether a move can end without an election, and without a replica that vouches
// for acknowledged records.
func (m Move) MayCancel(p *metadata.Partition) bool {
	return p.Leader != protocol.NoNode && !slices.Contains(p.ISR, m.To) && !slices.Contains(p.ELR, m.To)
}
