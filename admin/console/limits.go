package console

import (
	"context"
	"time"
)

// The limits of a whole console. Further work waits.
const (
	// maxRequests limits the pages that are being built at once.
	maxRequests = 8
	// maxReaders limits those of them that read records, since each can hold about 50 MiB.
	maxReaders = 2
	// maxSamplers limits the samples that are being taken, and so the load that many users put on the cluster.
	maxSamplers = 4
	// These bound the memory that people without a session can take.
	maxConnections       = 1000
	maxHealthConnections = 100
)

// budget is what one viewer may use.
type budget struct {
	requests, readers int
	trends            int
	proposals         int // beyond them, the oldest is forgotten
	// timelineBytes limits a copy of the recent metadata log. States before it are read from the cluster
	// on demand. All viewers together have a number of such timelines.
	timelineBytes, timelines int
}

// budgetOf gives the only viewer of a console without a login all that there is.
func budgetOf(cfg Config) budget {
	if cfg.Login == nil {
		return budget{requests: maxRequests, readers: maxReaders, trends: 1100, proposals: 32, timelineBytes: 64 << 20, timelines: 1}
	}
	return budget{requests: 3, readers: 1, trends: 100, proposals: 4, timelineBytes: 16 << 20, timelines: 2}
}

// turns has a place in a channel for each page that is being built, and for each that reads records.
type turns struct{ requests, readers chan struct{} }

func newTurns(requests, readers int) turns {
	return turns{make(chan struct{}, requests), make(chan struct{}, readers)}
}

// acquire waits for a place in each of the channels, in their order.
func acquire(ctx context.Context, queues ...chan struct{}) (release func(), _ error) {
	held := 0
	release = func() {
		for _, queue := range queues[:held] {
			<-queue
		}
	}
	for _, queue := range queues {
		select {
		case queue <- struct{}{}:
			held++
		case <-ctx.Done():
			release()
			return nil, ctx.Err()
		}
	}
	return release, nil
}

// A user whose page of records took longer than slowRead, as under a quota, takes turns with all other such users
// for their next one. That leaves a reader's place to the rest.
const slowRead = 2 * time.Second

// awaitTurn waits for the viewer's places first, and for a reader's before a request's. So a page that waits
// does not delay other users, or pages without records.
func (v *viewer) awaitTurn(ctx context.Context, p page) (release func(), _ error) {
	if !p.readsRecords {
		return acquire(ctx, v.ownTurns.requests, v.allTurns.requests)
	}
	queues := []chan struct{}{v.ownTurns.readers, v.ownTurns.requests}
	if v.readsSlowly.Load() {
		queues = append(queues, v.slowReader)
	}
	releaseAll, err := acquire(ctx, append(queues, v.allTurns.readers, v.allTurns.requests)...)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	return func() {
		v.readsSlowly.Store(v.user != "" && time.Since(began) > slowRead)
		releaseAll()
	}, nil
}
