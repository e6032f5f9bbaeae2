package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/metadata/inspect"
)

const maxTrends = 1100

// viewer builds the pages of one principal, and holds all that was read for it.
type viewer struct {
	*Console
	cluster, metadataLog *admin.Client
	routes               http.Handler

	trends *trends
	lags   atomic.Pointer[lagSummary]
	rates  atomic.Pointer[rates]
	// hasMirrors puts their page into the menu.
	hasMirrors atomic.Bool

	token     string // in every form, and unknown to other sites
	proposals proposals

	following chan struct{} // size 1: held while follower is in use
	follower  *inspect.Follower
}

func (c *Console) newViewer(cluster, metadataLog *admin.Client) *viewer {
	v := &viewer{
		Console: c, cluster: cluster, metadataLog: cmp.Or(metadataLog, cluster), token: rand.Text(), trends: newTrends(maxTrends),
		following: make(chan struct{}, 1), follower: inspect.NewFollower(maxTimelineBytes),
	}
	v.lags.Store(&lagSummary{})
	v.rates.Store(&rates{})
	v.routes = v.newRoutes()
	return v
}

// sample collects the lag and the rates until ctx ends.
func (v *viewer) sample(ctx context.Context) {
	var sampling sync.WaitGroup
	sampling.Go(func() { v.sampleLag(ctx) })
	sampling.Go(func() { v.sampleRates(ctx) })
	sampling.Wait()
}

// keepSampling takes samples until ctx ends. Each returns the pause before the next.
func (v *viewer) keepSampling(ctx context.Context, take func() time.Duration) {
	for wait.Sleep(ctx, take()) {
	}
}
