package inspect

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// Step is the consecutive records that the controller wrote at one time for one cause.
type Step struct {
	// First is the offset of the first record. The step is complete at Last.
	First, Last int64
	TimestampMs int64
	Epoch       protocol.ControllerEpoch
	Cause       string // "" if none was recorded

	records []*kept
}

// Category classifies steps. A step belongs to the first category that one of its records has.
type Category int

// The categories.
const (
	QuorumStep Category = iota
	BrokerStep
	TopicStep
	PartitionStep
	SecurityStep
	ConfigStep
	OtherStep
)

func (c Category) String() string {
	return [...]string{"quorum", "broker", "topic", "partition", "security", "config", "other"}[c]
}

func (s *Step) continuesWith(k *kept) bool {
	last := s.records[len(s.records)-1]
	return k.Offset == last.Offset+1 && k.effectMs == s.TimestampMs && k.cause() == s.Cause && (k.Control == nil) == (last.Control == nil)
}

func (k *kept) cause() string {
	if voters, ok := k.Control.(*record.Voters); ok {
		return voters.Cause
	}
	return record.CauseOf(k.Record)
}

// Len returns the number of records.
func (s *Step) Len() int { return len(s.records) }

// Summary returns the step's category, and a headline: the action of its most significant
// record. Among equals, it prefers one about the object, unless that is nil.
func (s *Step) Summary(prefer *Object) (Category, string) {
	category, count := OtherStep+1, 0
	var chosen *kept
	for _, k := range s.records {
		switch c, _ := k.action(); {
		case c < category:
			category, chosen, count = c, k, 1
		case c == category:
			count++
			if prefer != nil && !chosen.concerns(*prefer) && k.concerns(*prefer) {
				chosen = k
			}
		}
	}
	_, action := chosen.action()
	headline := strings.TrimSpace(chosen.subject() + " " + action)
	if count > 1 {
		headline += fmt.Sprintf(", and %d more", count-1)
	}
	return category, headline
}

// Concerns reports whether a record of the step is about the object.
func (s *Step) Concerns(o Object) bool {
	return slices.ContainsFunc(s.records, func(k *kept) bool { return k.concerns(o) })
}

// Names is Concerns without the records that apply to a partition only through its topic. So it is
// false for a partition that has never existed.
func (s *Step) Names(o Object) bool {
	return slices.ContainsFunc(s.records, func(k *kept) bool { return k.concerns(o) && !coversWithoutNaming(k.Record, o) })
}

func (k *kept) concerns(o Object) bool {
	if _, voters := k.Control.(*record.Voters); voters {
		return o.kind == KindVoters
	}
	if _, removal := k.Record.(*record.RemoveAccessControlEntry); removal && o.kind == KindUser {
		return o.isPrincipal(k.principal)
	}
	if r, clears := k.Record.(*record.ClearELR); clears && r.TopicName == "" {
		return false // it would concern every name, also a misspelt one
	}
	return o.touchedBy(k.Record, func(protocol.UUID) string { return k.topic })
}

// Mentions reports whether the cause, or the name of an object in the step, contains a
// lower-case text in any case.
func (s *Step) Mentions(text string) bool {
	return strings.Contains(strings.ToLower(s.Cause), text) ||
		slices.ContainsFunc(s.records, func(k *kept) bool { return strings.Contains(strings.ToLower(k.subject()), text) })
}

// object returns what the record is about. It is zero for records that change no object.
func (k *kept) object() Object {
	kind, name := listing(k.Record)
	id := func(id protocol.NodeID) string { return strconv.Itoa(int(id)) }
	switch r := k.Record.(type) {
	case *record.Topic:
		kind, name = KindTopic, r.Name
	case *record.RemoveTopic:
		kind, name = KindTopic, k.topic
	case *record.ClearELR:
		kind, name = KindTopic, r.TopicName
	case *record.Partition:
		kind, name = KindPartition, k.topic+"/"+strconv.Itoa(int(r.PartitionID))
	case *record.PartitionChange:
		kind, name = KindPartition, k.topic+"/"+strconv.Itoa(int(r.PartitionID))
	case *record.Config:
		kind, name = KindConfig, strings.TrimSuffix(resourceTypes(r.ResourceType)+"/"+r.ResourceName, "/")
	case *record.RegisterBroker:
		kind, name = KindBroker, id(r.BrokerID)
	case *record.UnregisterBroker:
		kind, name = KindBroker, id(r.BrokerID)
	case *record.BrokerRegistrationChange:
		kind, name = KindBroker, id(r.BrokerID)
	case *record.FenceBroker:
		kind, name = KindBroker, id(r.BrokerID)
	case *record.UnfenceBroker:
		kind, name = KindBroker, id(r.BrokerID)
	case *record.AccessControlEntry:
		kind, name = KindACL, r.ACLID.String()
	case *record.RemoveAccessControlEntry:
		kind, name = KindACL, r.ACLID.String()
	case *record.UserScramCredential:
		kind, name = KindUser, r.Name
	case *record.RemoveUserScramCredential:
		kind, name = KindUser, r.Name
	}
	if o, err := ParseObject(kind, name); err == nil {
		return o
	}
	return Object{}
}

func (k *kept) subject() string {
	if r, ok := k.Record.(*record.AccessControlEntry); ok {
		return "ACL for " + r.Principal + " on " + r.ResourceName
	}
	if c, ok := k.Control.(*record.LeaderChange); ok {
		return fmt.Sprint("controller ", c.LeaderID)
	}
	return k.object().String()
}

// The values of Effect.Action that a caller may compare with. The others are only for display.
const (
	ActionCreated            = "created"
	ActionChanged            = "changed"
	ActionDeleted            = "deleted"
	ActionRegistered         = "registered"
	ActionUnregistered       = "unregistered"
	ActionChangedDirectories = "changed its directories"
	ActionChangedISR         = "changed its ISR"
	ActionClearedELR         = "eligible leader replicas cleared"
)

// action completes a sentence that starts with the subject.
func (k *kept) action() (Category, string) {
	switch r := k.Record.(type) {
	case nil:
		return k.controlAction()
	case *record.RegisterController:
		return QuorumStep, ActionRegistered
	case *record.UnregisterController:
		return QuorumStep, ActionUnregistered
	case *record.RegisterBroker:
		return BrokerStep, ActionRegistered
	case *record.UnregisterBroker:
		return BrokerStep, ActionUnregistered
	case *record.FenceBroker:
		return BrokerStep, "fenced"
	case *record.UnfenceBroker:
		return BrokerStep, "unfenced"
	case *record.BrokerRegistrationChange:
		if r.InControlledShutdown == 1 {
			return BrokerStep, "began to shut down"
		}
		return BrokerStep, cmp.Or(map[int8]string{1: "fenced", -1: "unfenced"}[r.Fenced], ActionChangedDirectories)
	case *record.Topic:
		return TopicStep, ActionCreated
	case *record.RemoveTopic:
		return TopicStep, ActionDeleted
	case *record.Partition:
		if r.LeaderEpoch > 0 {
			return PartitionStep, "leader epoch raised"
		}
		return PartitionStep, ActionCreated
	case *record.PartitionChange:
		return PartitionStep, partitionAction(r)
	case *record.ClearELR:
		return PartitionStep, ActionClearedELR
	case *record.Config, *record.ClientQuota, *record.FeatureLevel:
		return ConfigStep, ActionChanged
	case *record.UserScramCredential:
		return SecurityStep, "got a " + scramMechanism(r.Mechanism) + " credential"
	case *record.AccessControlEntry, *record.DelegationToken:
		return SecurityStep, "set"
	case *record.RemoveAccessControlEntry, *record.RemoveDelegationToken:
		return SecurityStep, "removed"
	case *record.RemoveUserScramCredential:
		return SecurityStep, "lost a " + scramMechanism(r.Mechanism) + " credential"
	case *record.ProducerIDs:
		return OtherStep, fmt.Sprint("producer IDs allocated to broker ", r.BrokerID)
	}
	return OtherStep, record.Name(k.Record)
}

func (k *kept) controlAction() (Category, string) {
	switch c := k.Control.(type) {
	case *record.LeaderChange:
		return QuorumStep, fmt.Sprint("became active in epoch ", k.epoch)
	case *record.KRaftVersion:
		return QuorumStep, fmt.Sprint("kraft.version set to ", c.Version)
	case *record.Voters:
		var voters []protocol.NodeID
		for _, v := range c.Voters {
			voters = append(voters, v.ID)
		}
		return QuorumStep, "voters set to " + ids(voters)
	}
	return OtherStep, record.ControlName(k.Control)
}

func partitionAction(r *record.PartitionChange) string {
	switch {
	case r.Leader == protocol.NoNode:
		return "went offline"
	case r.Replicas != nil:
		return "changed its replicas"
	case r.Leader != record.LeaderUnchanged:
		return fmt.Sprint("elected broker ", r.Leader)
	case r.ISR != nil:
		return ActionChangedISR
	}
	return ActionChanged
}

// Effect is what one record did.
type Effect struct {
	Offset          int64
	Subject, Action string
	// Changes have paths within the subject. They are empty for a deleted topic. An ACL is one change.
	Changes []Change
	// Object is what the record is about. It is zero for a record that changes no object.
	Object Object
}

// Effects returns, for each of the steps, the effects of up to limit records, the most
// significant first. The steps must be the timeline's, oldest first. If only is not nil, it
// selects the records about that object.
func (t *Timeline) Effects(steps []Step, only *Object, limit int) ([][]Effect, error) {
	all := make([][]Effect, len(steps))
	img, rest := t.Base, t.records
	for i, s := range steps {
		chosen := slices.DeleteFunc(slices.Clone(s.records), func(k *kept) bool { return only != nil && !k.concerns(*only) })
		slices.SortStableFunc(chosen, func(a, b *kept) int {
			first, _ := a.action()
			second, _ := b.action()
			return cmp.Compare(first, second)
		})
		chosen = chosen[:min(len(chosen), limit)]
		all[i] = make([]Effect, len(chosen))
		for _, k := range slices.SortedFunc(slices.Values(chosen), func(a, b *kept) int { return cmp.Compare(a.Offset, b.Offset) }) {
			at := slices.Index(rest, k)
			before, err := replayKept(img, rest[:at], nil)
			if err == nil {
				img, err = replayKept(before, rest[at:at+1], nil)
			}
			if err != nil {
				return nil, err
			}
			rest, all[i][slices.Index(chosen, k)] = rest[at+1:], k.effect(before, img)
		}
	}
	return all, nil
}

func (k *kept) effect(before, after *metadata.Image) Effect {
	e := Effect{Offset: k.Offset, Subject: k.subject(), Object: k.object()}
	_, e.Action = k.action()
	_, deleted := k.Record.(*record.RemoveTopic)
	if e.Object != (Object{}) && !deleted {
		e.Changes = JoinACLs(e.Object.changes(before, after, k.Record))
	}
	return e
}
