package chart

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/base/wait"
)

// finish applies the values that live in the metadata, and unregisters the nodes that were removed.
func (r *rollout) finish(ctx context.Context, pods []pod) error {
	if err := r.recordFounding(ctx); err != nil {
		return err
	}
	return r.withBrokers(pods, func(c *admin.Client) error {
		if err := r.setPasswords(ctx, c); err != nil {
			return err
		}
		if err := r.applyMinISR(ctx, c, false); err != nil {
			return err
		}
		if err := r.unregisterBrokers(ctx, c); err != nil {
			return err
		}
		// This comes later, because the cluster refuses these keys while a registered broker lacks their feature.
		if err := r.applyClusterConfigs(ctx, c); err != nil {
			return err
		}
		r.balanceLeaders(ctx, c)
		return r.unregisterControllers(ctx, c)
	})
}

// maxCatchUp is how long the election of the preferred leaders waits for the last pod's replicas.
const maxCatchUp = 30 * time.Second

// balanceLeaders hands the partitions back that the replaced pods have given up. A failure is only
// logged, because the controller does the same within minutes.
func (r *rollout) balanceLeaders(ctx context.Context, c *admin.Client) {
	if !r.replacedPods || r.Node.Controller.RebalanceInterval == 0 {
		return
	}
	lags := func(e admin.Election) bool { return e.Error != "" }
	elections, err := c.PlanElections(ctx, nil)
	for began := time.Now(); err == nil && slices.ContainsFunc(elections, lags) && time.Since(began) < maxCatchUp && wait.Sleep(ctx, pollInterval); {
		elections, err = c.PlanElections(ctx, nil)
	}
	if err == nil {
		elections, err = c.ElectPreferred(ctx, elections)
	}
	if err != nil {
		r.Log.Warn().Err(err).Msg("cannot elect the preferred leaders")
		return
	}
	r.Log.Info().Int("partitions", len(slices.DeleteFunc(elections, lags))).Msg("elected the preferred leaders")
}

// unregisterBrokers fails if brokers without a pod hold replicas. Check cannot know that in a
// reinstallation, or in the rollback of a cluster that is down.
func (r *rollout) unregisterBrokers(ctx context.Context, c *admin.Client) error {
	brokers, err := c.Brokers(ctx)
	if err != nil {
		return err
	}
	var removed []int32
	for _, b := range brokers {
		if m, ok := memberOf(b.ID); ok && !r.wants(m) && strings.HasPrefix(b.Address, r.host(m)+":") {
			removed = append(removed, b.ID)
		}
	}
	if err := r.retire(ctx, c, removed); err != nil {
		return fmt.Errorf("%w: %v. Restore the number of pods to bring them back. They cannot be unregistered: %w", errSurplusBrokers, removed, err)
	}
	return nil
}

// unregisterControllers removes the votes and registrations of controllers without a pod. A
// registration that stayed behind would block later upgrades of features.
func (r *rollout) unregisterControllers(ctx context.Context, c *admin.Client) error {
	quorum, err := c.Quorum(ctx)
	if err != nil || quorum.IsStatic() {
		return err
	}
	for id := int32(r.Controllers); id < maxControllers; id++ {
		if quorum.IsVoter(id) {
			if _, err := c.RemoveVoter(ctx, id, ""); err != nil {
				return err
			}
			r.Log.Info().Int32("node", id).Msg("removed a voter")
		}
		if err := c.UnregisterController(ctx, id); err != nil {
			r.Log.Warn().Err(err).Int32("node", id).Msg("cannot unregister a controller")
		}
	}
	return nil
}
