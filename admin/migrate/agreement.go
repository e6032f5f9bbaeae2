package migrate

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/klamm/klamm/admin/offline"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// The pause between two exchanges with a voter grows while they fail. A voter that arrives
// meanwhile is not delayed, because its own requests carry its status.
const pollInterval, maxPollInterval = 50 * time.Millisecond, time.Second

// startOver is the advice when the voters cannot agree.
const startOver = "run klamm storage migrate revert on every controller, start Kafka, and migrate again once klamm storage migrate check finds no blockers"

// agreement is what a voter knows of all voters, itself included.
type agreement struct {
	changed chan struct{} // size 1

	mu     sync.Mutex
	own    status
	offers map[protocol.NodeID]status
	// settled are the peers that have staged the plan, and know that this node has.
	settled map[protocol.NodeID]bool
	// finished is set if a peer runs klamm, which it does only after all voters have staged the plan.
	finished bool
	waiting  map[protocol.NodeID]string // why a peer has not responded
	conflict error
}

func newAgreement(own status) *agreement {
	return &agreement{
		changed: make(chan struct{}, 1), own: own, offers: map[protocol.NodeID]status{own.Node: own},
		settled: map[protocol.NodeID]bool{own.Node: true}, waiting: make(map[protocol.NodeID]string),
	}
}

// update changes the agreement under its lock, and wakes await.
func (a *agreement) update(change func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change()
	wait.Signal(a.changed)
}

func (a *agreement) status() status {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.own
}

// exchanged records that this node has sent one status to a peer, and received another.
func (a *agreement) exchanged(sent, got status) {
	if got.ClusterID != sent.ClusterID || got.Node == sent.Node || !slices.Contains(sent.voterIDs(), got.Node) {
		return
	}
	a.update(func() {
		delete(a.waiting, got.Node)
		switch {
		case !slices.Equal(got.Voters, sent.Voters):
			a.conflict = fmt.Errorf("node %d has the voters %s, and this node has %s, or their directory IDs differ; %s",
				got.Node, offline.JoinIDs(got.voterIDs(), ","), offline.JoinIDs(sent.voterIDs(), ","), startOver)
		case sent.Plan == nil || got.Plan == nil:
			a.offers[got.Node] = got
		case *sent.Plan != *got.Plan:
			a.conflict = fmt.Errorf("node %d has staged other metadata (%v) than this node (%v); %s", got.Node, got.Plan.Log, sent.Plan.Log, startOver)
		default:
			a.settled[got.Node] = true
		}
	})
}

// failed records why there was no exchange with a peer.
func (a *agreement) failed(id protocol.NodeID, sent status, err error) {
	a.update(func() {
		switch {
		case !errors.Is(err, errRunsKlamm):
			a.waiting[id] = err.Error()
		case sent.Plan != nil:
			a.finished = true
		case a.own.Plan == nil:
			a.conflict = fmt.Errorf("node %d runs klamm already, without this node's log. Replace this controller's directory as docs/operate/runbook.md#a-lost-metadata-log describes, or %s", id, startOver)
		}
	})
}

func (a *agreement) hasOfferLocked(id protocol.NodeID) bool  { return a.offers[id].Voters != nil }
func (a *agreement) isSettledLocked(id protocol.NodeID) bool { return a.finished || a.settled[id] }

// await waits until done is true of all voters, and reports each new reason for the wait.
func (a *agreement) await(ctx context.Context, progress func(string), done func(protocol.NodeID) bool) error {
	reported := make(map[protocol.NodeID]string)
	for {
		missing := make(map[protocol.NodeID]string)
		a.mu.Lock()
		for _, v := range a.own.Voters {
			if !done(v.ID) {
				missing[v.ID] = a.waiting[v.ID]
			}
		}
		conflict := a.conflict
		a.mu.Unlock()
		if conflict != nil || len(missing) == 0 {
			return conflict
		}
		ids := slices.Sorted(maps.Keys(missing))
		for _, id := range ids {
			if reason := missing[id]; reason != "" && reason != reported[id] {
				reported[id] = reason
				progress(fmt.Sprintf("waiting for node %d: %s", id, reason))
			}
		}
		select {
		case <-a.changed:
		case <-ctx.Done():
			return fmt.Errorf("gave up waiting for the voters %s: %w. Run klamm storage migrate node again, or klamm storage migrate revert to return to Kafka",
				offline.JoinIDs(ids, ","), context.Cause(ctx))
		}
	}
}

// agree stages the longest log, and returns once all voters have staged it.
func (w *workspace) agree(ctx context.Context, n *network, progress func(string)) error {
	a := newAgreement(w.state.Status)
	stop, err := n.start(ctx, a)
	if err != nil {
		return err
	}
	defer stop()
	if w.state.Phase == offered {
		progress(fmt.Sprintf("the metadata log of this node has %v; the voters are %s", a.own.Log, offline.JoinIDs(a.own.voterIDs(), ",")))
		if err := a.await(ctx, progress, a.hasOfferLocked); err != nil {
			return err
		}
		var p plan
		a.update(func() { p = choose(slices.Collect(maps.Values(a.offers))) })
		if p.Log.EndOffset == 0 {
			return errors.New("no voter has any metadata; run klamm storage migrate revert, and format a new cluster with klamm storage format")
		}
		progress(fmt.Sprintf("taking the metadata log of node %d, which has %v", p.Source, p.Log))
		if err := w.obtain(ctx, n, p, progress); err != nil {
			return err
		}
		if err := w.stage(p); err != nil {
			return err
		}
		a.update(func() { a.own = w.state.Status })
	}
	return a.await(ctx, progress, a.isSettledLocked)
}

// obtain puts the files of the plan's log into the staging directory.
func (w *workspace) obtain(ctx context.Context, n *network, p plan, progress func(string)) error {
	for reported := false; ; reported = true {
		dir, err := w.resetStaging()
		if err != nil {
			return err
		}
		// An equally long log will not do. Its snapshots may differ, and Kafka reorders lists in them,
		// which changes the digest.
		if p.Source == w.meta.NodeID {
			return w.copyOwnLog(dir)
		}
		err = n.fetchLog(ctx, p.Source, w.state.Status, dir)
		if _, local := errors.AsType[*fs.PathError](err); err == nil || local {
			return err
		}
		if !reported {
			progress(fmt.Sprintf("waiting for the log of node %d: %v", p.Source, err))
		}
		if !wait.Sleep(ctx, maxPollInterval) {
			return fmt.Errorf("gave up copying the log of node %d: %w. Run klamm storage migrate node again on both nodes", p.Source, err)
		}
	}
}
