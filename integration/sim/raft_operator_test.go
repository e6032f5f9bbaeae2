package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// raftOperator changes the voters and replaces their disks, one at a time, as docs/reference/quorum.md says.
type raftOperator struct {
	raftClient
	// step is what the operator is waiting for, or "" between two procedures.
	step string
}

// voterChangeTimeout is the timeout of the operator's requests.
const voterChangeTimeout = 8 * time.Second

func (o *raftOperator) pending() string {
	if o.step == "" {
		return ""
	}
	return "the operator cannot " + o.step
}

func (o *raftOperator) run(c *raftCluster, rng *rand.Rand) {
	o.raftClient = raftClient{c: c, rng: rng}
	defer o.disconnect()
	for o.pause(8*time.Second) && !c.isHealed {
		voters := c.check.voters()
		voter, other := c.node(oneOf(rng, voters...)), oneOf(rng, c.controllers()...)
		if leader := c.leader(); rng.IntN(3) == 0 && leader != nil && slices.Contains(voters, leader.id) {
			voter = leader
		}
		switch choice := rng.IntN(3); {
		case !o.haveAllFollowed():
		case choice == 0 && len(voters) >= 3 && c.check.doAllVotersKnowEachOther():
			o.replaceDisk(voter)
		case c.mix.kind == selfManagedQuorum:
		case choice == 1 && len(voters) > 1:
			o.makeDynamic()
			o.remove(voter)
			o.maybeRetire(voter)
		case !slices.Contains(voters, other.id):
			o.makeDynamic()
			if !other.isInService {
				other.install(toJoin)
			}
			o.add(other)
		}
		o.step = ""
	}
}

// haveAllFollowed reports whether every founder has had metadata. Before that, an empty voter may found a second quorum.
func (o *raftOperator) haveAllFollowed() bool {
	return !slices.ContainsFunc(o.c.founders(), func(n *raftNode) bool { return !o.c.check.hasFollowed[n.id] })
}

// repeat performs a step until it succeeds, or the run ends.
func (o *raftOperator) repeat(step string, attempt func() bool) {
	o.step = step
	o.c.tracef("the operator begins to %s", step)
	for !attempt() && o.pause(500*time.Millisecond) {
	}
	o.c.tracef("the operator has managed to %s", step)
}

// succeeds reports whether a response's code is 0, or one that shows that an earlier attempt has succeeded.
func (o *raftOperator) succeeds(code int16, message *string, alreadyDone protocol.Error) bool {
	if code == 0 || protocol.Error(code) == alreadyDone {
		return true
	}
	if message == nil {
		message = new("")
	}
	o.c.tracef("the operator fails to %s: %v: %s", o.step, protocol.Error(code), *message)
	o.disconnect()
	return false
}

func (o *raftOperator) makeDynamic() {
	if o.c.check.quorum.Version > 0 {
		return
	}
	const upgrade = 1
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: feature.KRaftVersion, MaxVersionLevel: 1, UpgradeType: upgrade}}
	o.repeat("make the quorum dynamic", func() bool {
		resp, ok := o.request(req, voterChangeTimeout).(*kmsg.UpdateFeaturesResponse)
		return ok && o.succeeds(resp.ErrorCode, resp.ErrorMessage, 0)
	})
}

// entryOf returns a node's entry among the newest voters.
func (o *raftOperator) entryOf(n *raftNode) (record.Voter, bool) {
	if voters := o.c.check.quorum.Voters; voters != nil {
		if i := slices.IndexFunc(voters.Voters, func(v record.Voter) bool { return v.ID == n.id }); i >= 0 {
			return voters.Voters[i], true
		}
	}
	return record.Voter{}, false
}

func (o *raftOperator) remove(n *raftNode) {
	entry, _ := o.entryOf(n)
	req := &kmsg.RemoveRaftVoterRequest{VoterID: int32(n.id), VoterDirectoryID: entry.DirectoryID}
	o.c.check.hasChangedVoters = true
	o.repeat(fmt.Sprint("remove voter ", n.id), func() bool {
		resp, ok := o.request(req, voterChangeTimeout).(*kmsg.RemoveRaftVoterResponse)
		return ok && o.succeeds(resp.ErrorCode, resp.ErrorMessage, protocol.ErrVoterNotFound)
	})
	if _, isListed := o.entryOf(n); isListed && o.c.ended.Err() == nil {
		o.c.failf("invariant 9: the removal of voter %d is acknowledged, but not committed", n.id)
	}
	o.c.check.raft[removedVoters]++
}

// maybeRetire stops a removed voter at once and permanently, because the quorum must not need it.
func (o *raftOperator) maybeRetire(n *raftNode) {
	if o.rng.IntN(2) == 0 {
		n.isInService = false
		n.cutPower(nil)
	}
}

func (o *raftOperator) add(n *raftNode) {
	host, port := address(n.id, protocol.ControllerListener)
	req := kmsg.NewPtrAddRaftVoterRequest()
	req.VoterID, req.VoterDirectoryID, req.TimeoutMillis = int32(n.id), n.directory, int32(voterChangeTimeout.Milliseconds())
	req.Listeners = []kmsg.AddRaftVoterRequestListener{{Name: listenerName(protocol.ControllerListener), Host: host, Port: port}}
	o.c.check.hasChangedVoters = true
	o.repeat(fmt.Sprint("add voter ", n.id), func() bool {
		resp, ok := o.request(req, voterChangeTimeout).(*kmsg.AddRaftVoterResponse)
		return ok && o.succeeds(resp.ErrorCode, resp.ErrorMessage, protocol.ErrDuplicateVoter)
	})
	if entry, _ := o.entryOf(n); entry.DirectoryID != n.directory && o.c.ended.Err() == nil {
		o.c.failf("invariant 9: the addition of voter %d is acknowledged, but not committed", n.id)
	}
	o.c.check.raft[addedVoters]++
}

// replaceDisk wipes a voter. It first formats a founder with the old command, as a careless operator or a container does.
func (o *raftOperator) replaceDisk(n *raftNode) {
	c := o.c
	c.check.raft[wipedVoters]++
	// A single founder that reaches no other node would found a new cluster.
	isOneOfSeveralFounders := c.mix.voters > 1 && slices.Contains(c.founders(), n)
	isCareless := isOneOfSeveralFounders && (c.mix.kind != staticQuorum || !c.check.hasChangedVoters) && o.rng.IntN(3) > 0
	// Only controllers that manage their votes wait for all voters before they start with an empty log.
	isCareless = isCareless && (c.mix.kind == selfManagedQuorum || !c.check.mayElectLaggingStranger(n))
	if isCareless {
		n.install(asFounder)
		o.step = "wait"
		o.pause(10 * time.Second)
	}
	if c.mix.kind == selfManagedQuorum {
		if !isCareless {
			n.install(toJoin)
		}
		o.repeat(fmt.Sprintf("see node %d get its vote back", n.id), func() bool {
			entry, _ := o.entryOf(n)
			return entry.DirectoryID == n.directory
		})
		o.add(n) // The response waits until the node votes.
		return
	}
	o.makeDynamic()
	if !isCareless || c.mix.kind == dynamicQuorum {
		n.install(toJoin)
	}
	o.remove(n)
	o.add(n)
}
