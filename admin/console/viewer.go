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

	rights map[string]*rightCheck // by permission; the map is not modified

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
		token:       rand.Text(),
		proposals:   proposals{limit: b.proposals},
	}
	v.lastPage.Store(new(time.Now()))
	v.rights = rightChecks(v.cluster, v.metadataLog)
	v.lags.Store(&lagSummary{})
	v.rates.Store(&rates{})
	v.routes = v.newRoutes()
	return v
}

// run collects the lag and the rates, and sends the probes of permissions, until ctx ends.
func (v *viewer) run(ctx context.Context) {
	var running sync.WaitGroup
	running.Go(func() { v.sampleLag(ctx) })
	running.Go(func() { v.sampleRates(ctx) })
	running.Go(func() { v.runProbes(ctx) })
	running.Wait()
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
		for i := 0; i == 0 || (i < awayPauses && v.isAway()); i++ {
			if !wait.Sleep(ctx, pause) {
				return
			}
		}
	}
}
