package group

import (
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/internal/cluster/mirrorgroups"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// The events with which a mirror reads and writes the positions of all groups. Package mirrorgroups decides
// what to write. copied_offsets.go has the part for committed offsets, and copied_shares.go that for share groups.
type (
	// ListMirrored gets the positions in some topics, as a []mirrorgroups.Position. Those of share groups
	// lack their offsets, which the share coordinators have.
	ListMirrored struct{ Topics map[string]MirroredTopic }
	// ChangeMirrored gets a MirroredChanged. The changes are valid, sorted, and concern partitions of the topics.
	ChangeMirrored struct {
		Topics  map[string]MirroredTopic
		Changes []mirrorgroups.Change
		// Final is set by the command that ends the copy.
		Final bool
	}
)

// MirroredTopic identifies a topic. An offset without a topic ID from before StartMs is an earlier topic's.
type MirroredTopic struct {
	ID      protocol.UUID
	StartMs int64
}

// MirroredChanged is the reply to a ChangeMirrored.
type MirroredChanged struct {
	Failed []mirrorgroups.GroupError
	// Initialize has requests to send, as in ShareHeartbeatResult.
	Initialize []*kmsg.InitializeShareGroupStateRequest
}

// origin is what a mirror knows of a position. It is zero for one that a client has set without an earlier copy.
//
// A copied offset has the empty field wire.Copied. Any other origin is in wire.Moved:
//
//	standing (int8), source offset (int64, big-endian)
type origin struct {
	standing     mirrorgroups.Standing
	sourceOffset int64
}

func originOf(value *kmsg.OffsetCommitValue) origin {
	if wire.Copied.In(&value.UnknownTags) {
		return origin{mirrorgroups.Copied, value.Offset}
	}
	if field := wire.Moved.Value(&value.UnknownTags); len(field) >= 9 {
		return origin{mirrorgroups.Standing(field[0]), int64(binary.BigEndian.Uint64(field[1:]))}
	}
	return origin{}
}

func (o origin) setTags(value *kmsg.OffsetCommitValue) {
	if o.standing == mirrorgroups.Copied {
		wire.Copied.Set(&value.UnknownTags, nil)
	} else if o != (origin{}) {
		wire.Moved.Set(&value.UnknownTags, binary.BigEndian.AppendUint64([]byte{byte(o.standing)}, uint64(o.sourceOffset)))
	}
}

// afterUse returns the origin once a client of this cluster has taken the position over.
func (o origin) afterUse() origin {
	if o.standing == mirrorgroups.Copied {
		o.standing = mirrorgroups.Moved
	}
	return o
}

func originAfter(c mirrorgroups.Change) origin {
	if c.Action == mirrorgroups.Mark || c.Action == mirrorgroups.Restore {
		return origin{c.Standing, c.SourceOffset}
	}
	return origin{mirrorgroups.Copied, c.Offset}
}

// position returns a position with this origin, and without an offset.
func (o origin) position(key mirrorgroups.Key) mirrorgroups.Position {
	switch {
	case o == origin{}:
		return mirrorgroups.Position{Key: key, Standing: mirrorgroups.Moved, SourceOffset: mirrorgroups.NoOffset}
	case o.standing == mirrorgroups.Copied:
		return mirrorgroups.Position{Key: key, Standing: o.standing}
	}
	return mirrorgroups.Position{Key: key, Standing: o.standing, SourceOffset: o.sourceOffset}
}

// checkChange reports whether a change still applies. Since the mirror has read the position, a client may
// have used it, or the operator may have chosen a side.
func checkChange(c mirrorgroups.Change, stored origin, isOwn, isInUse bool) (applies bool, _ error) {
	switch c.Action {
	case mirrorgroups.Replace:
		if isInUse {
			return false, protocol.Errorf(protocol.ErrNonEmptyGroup, "Its members read %s on this cluster. Stop them first.", c.Topic)
		}
		return true, nil
	case mirrorgroups.Mark:
		undoesChoice := c.Standing == mirrorgroups.Conflict && stored.standing == mirrorgroups.Chosen
		return isOwn && !undoesChoice, nil
	}
	return !isOwn, nil
}

func (t *turn) listMirrored(to coordinator.Token, e ListMirrored) {
	var all []mirrorgroups.Position
	for name, g := range t.all() {
		if modern := t.modern[name]; modern != nil && modern.kind == Share {
			all = modern.appendShares(all, e.Topics)
		} else {
			all = t.appendOffsets(all, name, g, e.Topics)
		}
	}
	t.reply(to, all)
}

func (t *turn) changeMirrored(to coordinator.Token, e ChangeMirrored) {
	// The states count as of now, because the event may have waited in the queue while a promotion wrote final positions.
	takesChanges := make(map[string]bool)
	for _, c := range e.Changes {
		if _, known := takesChanges[c.Topic]; !known {
			state := mirrorstate.TopicOf(t.cfg.Broker.Image(), c.Topic)
			takesChanges[c.Topic] = state.IsCopying() && state.TakesRounds() != e.Final
		}
	}
	var result MirroredChanged
	t.out.Split = true
	for _, changes := range mirrorgroups.ByGroup(e.Changes) {
		name, isShare := string(changes[0].Group), changes[0].Share
		if g := t.find(name); g != nil {
			isShare = g.summary().kind == Share
		}
		var err error
		switch {
		case slices.ContainsFunc(changes, func(c mirrorgroups.Change) bool { return !takesChanges[c.Topic] }):
			err = protocol.Errorf(protocol.ErrPolicyViolation, "A promotion or a failover of one of its topics has begun or ended meanwhile.")
		case slices.ContainsFunc(changes, func(c mirrorgroups.Change) bool { return c.Share != isShare }):
			err = protocol.Errorf(protocol.ErrInconsistentGroupProtocol, "It is a share group on only one cluster. Delete it here with klamm group delete.")
		case isShare:
			err = t.changeShares(name, changes, e.Topics, &result)
		default:
			err = t.changeOffsets(name, changes, e.Topics)
		}
		if err != nil {
			result.Failed = append(result.Failed, mirrorgroups.NewGroupError(changes[0].Group, err))
		}
	}
	t.reply(to, result)
}
