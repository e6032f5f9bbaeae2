package console

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/klamm/klamm/metadata/inspect"
)

// followerLease is how long after its last use a copy of the metadata log is not given to another user's overview.
const followerLease = 5 * time.Minute

var errNoFollower = errors.New("other users have all copies of the metadata log")

// followers are the console's few copies of the recent metadata log. A copy is too large for each user
// to have one, and is never shown to another: it is read again for each new owner.
type followers struct {
	maxBytes int // of each

	mu    sync.Mutex
	slots []*followerSlot
}

type followerSlot struct {
	turn chan struct{} // size 1: held during an update, so that a former owner's has ended before the next begins

	// followers.mu guards these.
	owner    *viewer
	follower *inspect.Follower
	lastUse  time.Time
}

func newFollowers(count, maxBytes int) *followers {
	all := &followers{maxBytes: maxBytes}
	for range count {
		all.slots = append(all.slots, &followerSlot{turn: make(chan struct{}, 1)})
	}
	return all
}

// claim returns the viewer's follower. If it has none, it gets the slot that has been unused for the longest
// time, provided that this is at least minIdle.
func (all *followers) claim(v *viewer, minIdle time.Duration) (_ *inspect.Follower, turn chan struct{}, _ error) {
	all.mu.Lock()
	defer all.mu.Unlock()
	slot := slices.MinFunc(all.slots, func(a, b *followerSlot) int { return a.lastUse.Compare(b.lastUse) })
	switch own := slices.IndexFunc(all.slots, func(s *followerSlot) bool { return s.owner == v }); {
	case own >= 0:
		slot = all.slots[own]
	case time.Since(slot.lastUse) < minIdle:
		return nil, nil, errNoFollower
	default:
		slot.owner, slot.follower = v, inspect.NewFollower(all.maxBytes)
	}
	slot.lastUse = time.Now()
	return slot.follower, slot.turn, nil
}

func (all *followers) release(v *viewer) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, slot := range all.slots {
		if slot.owner == v {
			slot.owner, slot.follower, slot.lastUse = nil, nil, time.Time{}
		}
	}
}

// currentTimeline reads what the metadata log has gained since the last call.
func (v *viewer) currentTimeline(ctx context.Context) (*inspect.Timeline, error) {
	return v.updateTimeline(ctx, 0)
}

// updateTimeline takes the place of another user's copy only if that has been unused for minIdle.
func (v *viewer) updateTimeline(ctx context.Context, minIdle time.Duration) (t *inspect.Timeline, err error) {
	err = v.metadataLog.ReadMetadataLog(ctx, func(src inspect.Source) error {
		// A user who is denied the log must not displace another's copy.
		if _, err := src.Extent(); err != nil {
			return err
		}
		follower, turn, err := v.followers.claim(v, minIdle)
		if err != nil {
			return err
		}
		release, err := acquire(ctx, turn)
		if err != nil {
			return err
		}
		defer release()
		t, err = follower.Update(src)
		return err
	})
	return t, err
}
