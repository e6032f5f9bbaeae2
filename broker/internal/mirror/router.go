package mirror

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

const (
	// A partition that has failed waits for firstRetry, doubling up to lastRetry.
	firstRetry = 20 * time.Millisecond
	lastRetry  = 2 * time.Second
)

// router gives a mirror's partitions to the fetchers for their leaders on the source.
type router struct {
	*mirror
	changed chan struct{} // size 1

	mu sync.Mutex
	// partitions has all that this broker leads, also those that are not being copied.
	partitions map[*replica.Partition]*partition
	// waiting are those that need a fetcher.
	waiting []*partition
	failure failure.Streak // of the last attempt to reach the source

	// Only run's goroutine uses these.
	source *source
	active map[string]*fetcher // by address
	// checkAt is when checkRoutes is due, and checkTopicsAt when it reads the leaders even if nothing suggests a change.
	checkAt, checkTopicsAt time.Time
	// checkedVersion is the version of the source's view with which all routes were last compared.
	checkedVersion int
}

func newRouter(m *mirror) *router {
	return &router{mirror: m, changed: make(chan struct{}, 1), source: newSource(m), active: make(map[string]*fetcher)}
}

// update starts and ends the copies. When it returns, those that have ended change their logs no more.
func (r *router) update(img *metadata.Image, d mirrorstate.Definition) {
	r.mu.Lock()
	defer r.mu.Unlock()
	next := make(map[*replica.Partition]*partition, len(r.partitions))
	for t, state := range mirrorstate.Topics(img) {
		if state.Mirror != r.name {
			continue
		}
		topicRuns := state.State == mirrorstate.Mirroring && !d.Paused && !state.SourceDeleted
		for _, l := range r.led(t) {
			runs := topicRuns && mirrorstate.Stopped.Of(img, t.Name, l.replica.TopicPartition().Partition) == ""
			p := r.partitions[l.replica]
			if p == nil || p.leadership != l || p.isRunning() != runs {
				p = r.newPartition(l, state, p.end(), runs)
				if runs {
					r.waiting = append(r.waiting, p)
					wait.Signal(r.changed)
				}
			}
			p.reconsider()
			next[l.replica] = p
		}
	}
	for local, p := range r.partitions {
		if next[local] == nil {
			p.end()
		}
	}
	r.partitions = next
}

// takeBack takes partitions from a fetcher after they have failed.
func (r *router) takeBack(failed ...*partition) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waiting = append(r.waiting, failed...)
	wait.Signal(r.changed)
}

func (r *router) run(ctx context.Context) {
	var fetchers sync.WaitGroup
	defer fetchers.Wait()
	defer r.source.close()
	for ctx.Err() == nil {
		if !time.Now().Before(r.checkAt) {
			r.checkRoutes(ctx)
			r.checkAt = time.Now().Add(probeInterval)
		}
		due, next := r.takeDue(time.Now())
		if len(r.active) > 0 && (next.IsZero() || r.checkAt.Before(next)) {
			next = r.checkAt
		}
		switch {
		case len(due) > 0:
			r.writeNotes(ctx, due)
			r.assign(ctx, &fetchers, due)
			wait.Sleep(ctx, firstRetry) // so that many partitions share the next request
		case next.IsZero():
			wait.Receive(ctx, r.changed)
		default:
			wait.ReceiveWithin(ctx, r.changed, time.Until(next))
		}
	}
}

// takeDue removes the partitions whose backoff has ended. It also returns when the next one ends.
func (r *router) takeDue(now time.Time) (due []*partition, next time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waiting = slices.DeleteFunc(r.waiting, func(p *partition) bool {
		switch {
		case !p.isRunning():
		case !p.retryAt.After(now):
			due = append(due, p)
		default:
			if next.IsZero() || p.retryAt.Before(next) {
				next = p.retryAt
			}
			return false
		}
		return true
	})
	slices.SortFunc(due, func(a, b *partition) int { return a.tp.Compare(b.tp) })
	return due, next
}

// writeNotes sends the notes for which partitions have failed. A partition fails again until it finds its note in the metadata.
func (r *router) writeNotes(ctx context.Context, due []*partition) {
	var changes []mirrorstate.TopicChange
	for _, p := range due {
		if n, ok := errors.AsType[*noteError](p.lastError()); ok {
			changes = append(changes, mirrorstate.TopicChange{
				ID: p.replica.TopicID().String(), Notes: []mirrorstate.NoteChange{{Note: n.note, Partition: p.tp.Partition, Text: n.text}},
			})
		}
	}
	for _, change := range changes {
		if err := r.change(ctx, change); err != nil {
			failure.Warn(ctx, r.log).Err(err).Msg("cannot record the state of a mirrored partition; retrying")
			return
		}
	}
}

// assign asks the source for the leaders of partitions.
func (r *router) assign(ctx context.Context, fetchers *sync.WaitGroup, due []*partition) {
	c, err := r.source.describe(ctx, topicsOfPartitions(due))
	r.mu.Lock()
	if r.failure.Set(err) {
		failure.Warn(ctx, r.log).Err(err).Msg("cannot reach the source; retrying")
	}
	r.mu.Unlock()

	for _, p := range due {
		to, cause := route{}, err
		if cause == nil {
			to, cause = r.find(c, p)
		}
		if cause != nil {
			p.fail(cause)
			r.takeBack(p)
			// The broker that has responded may be cut off from its cluster.
			r.source.seed = ""
			continue
		}
		if f := r.active[to.address]; f == nil || !f.add(p, to) {
			f = newFetcher(r, to.address)
			f.add(p, to)
			r.active[to.address] = f
			fetchers.Go(func() { f.run(ctx) })
		}
	}
}

func (r *router) find(c cluster, p *partition) (route, error) {
	if _, ok := p.state(); !ok {
		return route{}, protocol.ErrNotLeaderForPartition
	}
	t, err := c.topic(p.tp.Topic, p.topic.SourceID)
	if err != nil {
		return route{}, err
	}
	return r.source.routeOf(c, t, p.tp.Partition)
}

var errLeaderReplaced = errors.New("the partition's leader on the source has changed")

// checkRoutes takes back the partitions whose leader on the source has changed. A Kafka broker that is cut off
// from its controller keeps answering fetches without an error, so the fetchers cannot notice that.
// If the source does not respond, the fetchers report it.
func (r *router) checkRoutes(ctx context.Context) {
	maps.DeleteFunc(r.active, func(_ string, f *fetcher) bool { return f.hasEnded() })
	if len(r.active) == 0 {
		return
	}
	if time.Now().Before(r.checkTopicsAt) {
		if _, err := r.source.describe(ctx, []string{}); err != nil || r.source.version == r.checkedVersion {
			return
		}
	}
	running := r.runningPartitions()
	c, err := r.source.describe(ctx, topicsOfPartitions(running))
	if err != nil {
		return
	}
	r.checkedVersion, r.checkTopicsAt = r.source.version, time.Now().Add(c.rereadDelay())
	for _, p := range running {
		to, err := r.find(c, p)
		if err == nil && to == p.routed() {
			continue
		}
		if f := p.currentOwner(); f != nil {
			f.finish(p, cmp.Or(err, errLeaderReplaced))
		}
	}
}

// runningPartitions returns the partitions that are being copied, sorted.
func (r *router) runningPartitions() []*partition {
	r.mu.Lock()
	all := slices.Collect(maps.Values(r.partitions))
	r.mu.Unlock()
	all = slices.DeleteFunc(all, func(p *partition) bool { return !p.isRunning() })
	slices.SortFunc(all, func(a, b *partition) int { return a.tp.Compare(b.tp) })
	return all
}

// topicsOfPartitions returns the topics of sorted partitions. The result is never nil, which would mean all topics.
func topicsOfPartitions(sorted []*partition) []string {
	names := make([]string, len(sorted))
	for i, p := range sorted {
		names[i] = p.tp.Topic
	}
	return slices.Compact(names)
}
