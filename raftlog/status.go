package raftlog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/klamm/klamm/protocol"
)

// Status reports the progress of all voters on the leader, and only of this node elsewhere.
func (e *Engine) Status() Status {
	l, _ := e.leadership.current()
	out := Status{Leadership: l}
	s := e.session.Load()
	var term uint64
	if s != nil {
		out.LastIndex, term = s.raft.LastIndex(), s.raft.CurrentTerm()
	}
	now := time.Now().UnixMilli()
	for _, v := range e.voters.list() {
		p := Peer{ID: v.ID, DirectoryID: v.DirectoryID, LastFetchMs: -1, CaughtUpMs: -1}
		switch {
		case s == nil:
		case v.ID == e.cfg.NodeID && (v.DirectoryID == protocol.ZeroUUID || v.DirectoryID == e.cfg.DirectoryID):
			p.AckedIndex, p.LastFetchMs, p.CaughtUpMs = out.LastIndex, now, now
		case l.Leading:
			a := e.acks.in(s.serverOf(v), term)
			p.AckedIndex, p.LastFetchMs, p.CaughtUpMs = a.index, millis(a.contact), millis(a.caughtUp)
			p.Behind, p.LEO = e.offsets.after(a.index)
		}
		out.Voters = append(out.Voters, p)
	}
	return out
}

func millis(t time.Time) int64 {
	if t.IsZero() {
		return -1
	}
	return t.UnixMilli()
}

// TakeSnapshot writes a snapshot of the applied state and trims the log, keeping Config.TrailingEntries.
// The snapshot continues after ctx is done, because the library cannot cancel it.
func (e *Engine) TakeSnapshot(ctx context.Context) error {
	s := e.session.Load()
	if s == nil {
		return fmt.Errorf("take a snapshot: %w", protocol.ErrNotController)
	}
	metas, err := e.cfg.Snapshots.List()
	if err != nil {
		return fmt.Errorf("list snapshots: %w", err)
	}
	if len(metas) > 0 && metas[0].Index >= s.fsm.applied.Load() {
		return nil
	}
	err = s.call(ctx, func() raft.Future { return s.raft.Snapshot() })
	if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return fmt.Errorf("take a snapshot: %w", err)
	}
	return nil
}
