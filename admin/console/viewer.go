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
)

// viewer builds the pages of one principal, and holds all that was read for it. Nothing that a page
// shows of the cluster may be kept in the Console, which all users share.
type viewer struct {
	*Console
	user                 string // empty without a login
	cluster, metadataLog *admin.Client
	routes               http.Handler
	ownTurns             turns
	readsSlowly          atomic.Bool
	lastPage             atomic.Pointer[time.Time]

	trends *trends
	lags   atomic.Pointer[lagSummary]
	rates  atomic.Pointer[rates]
	// hasMirrors puts their page into the menu.
	hasMirrors atomic.Bool

	probes     map[string]probe // by permission
	rightsTurn chan struct{}    // size 1: held while the probes run
	denials    atomic.Pointer[denials]

	token     string // in every form, and unknown to other sites
	proposals proposals
}

func (c *Console) newViewer(user string, cluster, metadataLog *admin.Client) *viewer {
	b := budgetOf(c.cfg)
	v := &viewer{
		Console:     c,
		user:        user,
		cluster:     cluster,
		metadataLog: cmp.Or(metadataLog, cluster),
		ownTurns:    newTurns(b.requests, b.readers),
		trends:      newTrends(b.trends),
		rightsTurn:  make(chan struct{}, 1),
		token:       rand.Text(),
		proposals:   proposals{limit: b.proposals},
	}
	v.lastPage.Store(new(time.Now()))
	v.probes = rightsProbes(v.cluster, v.metadataLog)
	v.denials.Store(&denials{})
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

// A user who has loaded no page for awayAfter is sampled less often, since most sessions are forgotten tabs.
const (
	awayAfter  = 5 * time.Minute
	awayPauses = 6
)

func (v *viewer) isAway() bool { return v.user != "" && time.Since(*v.lastPage.Load()) > awayAfter }

// keepSampling takes samples until ctx ends. Each returns the pause before the next.
func (v *viewer) keepSampling(ctx context.Context, take func() time.Duration) {
	for {
		release, err := acquire(ctx, v.samplers)
		if err != nil {
			return
		}
		pause := take()
		release()
		for i := 0; i == 0 || i < awayPauses && v.isAway(); i++ {
			if !wait.Sleep(ctx, pause) {
				return
			}
		}
	}
}
