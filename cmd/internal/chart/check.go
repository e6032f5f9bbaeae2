package chart

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/base/kubeapi"
	"github.com/klamm/klamm/internal/base/wait"
)

// maxAPIDelay is how long a new pod may be unable to use the Kubernetes API. A sidecar may not be
// ready yet, or the rights that were created with the pod may not be in effect.
const maxAPIDelay = 30 * time.Second

// Check refuses a change that the running cluster would not survive, and prepares the cluster
// for the removal of pods. If the change removes none, a broken cluster is no reason to refuse,
// because the change may be the repair.
func (h *Hook) Check(ctx context.Context) error {
	sets, pods, err := h.awaitAPI(ctx)
	if err != nil {
		return err
	}
	unchanged := h.changesNoPod(sets, pods)
	if h.Invalid != nil && !unchanged {
		return h.Invalid
	}
	claims, err := h.claims(ctx)
	if err != nil {
		return err
	}
	founded, err := h.ensureFoundedMap(ctx, sets, claims, pods)
	if err != nil {
		return err
	}
	if err := h.checkFixed(ctx, sets, founded); err != nil {
		return err
	}
	if err := h.checkStorage(sets, claims); err != nil {
		return err
	}
	if err := h.checkSettings(ctx, pods); err != nil {
		// The cause may be a Secret that only this deployment can replace or bring back.
		if !unchanged && !(h.Rollback && len(h.Missing) > 0 && h.wantsAll(pods)) {
			return err
		}
		h.Log.Warn().Err(err).Msg("continuing, because the deployment may repair a Secret or a ConfigMap; the rollout checks the configuration before it stops a pod")
		return h.stopRollout(ctx)
	}
	if err := h.checkControllerCount(ctx, pods); err != nil {
		return err
	}
	var brokers, voters []int32 // that leave
	for _, p := range pods {
		if !h.wants(p.member) && h.isBroker(p.member) {
			brokers = append(brokers, p.id())
		}
		if !h.wants(p.member) && p.controller {
			voters = append(voters, p.id())
		}
	}
	if down := !anyReady(pods); down && h.Rollback {
		brokers, voters = nil, nil // their claims stay, and Rollout checks them once the cluster runs
	} else if h.Rollback && !h.anyBrokerReady(pods) {
		brokers = nil // the controllers of a split quorum are ready without them
	} else if down && !founded && len(brokers)+len(voters) > 0 {
		return errors.New("cannot remove pods while none is ready. If the first installation has not completed, " +
			"uninstall the release, delete its claims, and install again")
	} else if (len(brokers) > 0 && !h.anyBrokerReady(pods)) || (down && len(voters) > 0) {
		return errors.New("cannot remove pods while no broker is ready. First repair the cluster with the present numbers of pods, and then lower them")
	}
	if err := h.retireBrokers(ctx, pods, brokers); err != nil {
		return fmt.Errorf("cannot remove the brokers %v: %w", brokers, err)
	}
	// An earlier rollout would apply its own policy to the new revision, and add the voters again.
	if err := h.stopRollout(ctx); err != nil {
		return err
	}
	if err := h.removeVoters(ctx, pods, voters); err != nil {
		return fmt.Errorf("cannot remove the voters %v: %w", voters, err)
	}
	return h.stopRollingUpdates(ctx, sets)
}

func (r Release) wantsAll(pods []pod) bool {
	return !slices.ContainsFunc(pods, func(p pod) bool { return !r.wants(p.member) })
}

// changesNoPod reports whether the pods already have the values of this release.
func (r Release) changesNoPod(sets []kubeapi.StatefulSet, pods []pod) bool {
	return r.checkApplied(sets) == nil && r.wantsAll(pods) && !slices.ContainsFunc(pods, func(p pod) bool { return p.outdated })
}

// checkSettings runs the checks whose result depends on the present contents of Secrets and ConfigMaps.
func (h *Hook) checkSettings(ctx context.Context, pods []pod) error {
	if h.Invalid != nil {
		return h.Invalid
	}
	if err := h.checkInputs(pods); err != nil {
		return err
	}
	if err := h.checkConnection(ctx, pods); err != nil {
		return err
	}
	return h.checkTieredStorage(ctx, pods)
}

// awaitAPI repeats observe until it succeeds.
func (h *Hook) awaitAPI(ctx context.Context) ([]kubeapi.StatefulSet, []pod, error) {
	for began := time.Now(); ; {
		sets, pods, err := h.observe(ctx)
		retry := errors.Is(err, errNotObserved) || (err != nil && time.Since(began) < maxAPIDelay)
		if !retry || !wait.Sleep(ctx, pollInterval) {
			return sets, pods, err
		}
	}
}

// stopRollingUpdates sets the update strategy of StatefulSets from chart 0.1.0. Helm cannot,
// because it does not remove the field rollingUpdate, which Kubernetes has added as a default.
func (h *Hook) stopRollingUpdates(ctx context.Context, sets []kubeapi.StatefulSet) (err error) {
	const onDelete = kubeapi.MergePatch(`{"spec": {"updateStrategy": {"type": "OnDelete", "rollingUpdate": null}}}`)
	for _, set := range sets {
		if err == nil && set.Spec.UpdateStrategy.Type != "OnDelete" {
			err = h.API.Do(ctx, http.MethodPatch, h.path("/apis/apps/v1", "statefulsets/"+set.Metadata.Name), onDelete)
		}
	}
	return err
}

// checkConnection refuses credentials or protocols with which new pods could not join the old ones.
func (h *Hook) checkConnection(ctx context.Context, pods []pod) error {
	if h.Policy == AllAtOnce {
		_, err := h.reachable(ctx, pods)
		return err
	}
	if err := h.connect(ctx, pods); err != nil {
		return fmt.Errorf("cannot connect to the running nodes with the new settings: %w. If the change turns TLS on or off, or replaces the CA, "+
			"the nodes must restart together: set rollout.policy=%s. Otherwise check that no NetworkPolicy blocks this Job", err, AllAtOnce)
	}
	return nil
}

// checkControllerCount refuses to resize a quorum that is still static.
func (h *Hook) checkControllerCount(ctx context.Context, pods []pod) error {
	present := len(slices.DeleteFunc(slices.Clone(pods), func(p pod) bool { return !p.controller }))
	if present == h.Controllers {
		return nil
	}
	var quorum *admin.Quorum
	err := h.withControllers(pods, func(c *admin.Client) (err error) {
		quorum, err = c.Quorum(ctx)
		return err
	})
	// Without a quorum, more controllers may be the repair. removeVoters refuses fewer.
	if err == nil && quorum.IsStatic() && len(quorum.Voters) != h.Controllers {
		return fmt.Errorf("the quorum is static, with %d voters, so controllers.replicas cannot change to %d. "+
			"First upgrade with the same number, which makes the quorum dynamic", len(quorum.Voters), h.Controllers)
	}
	return nil
}

// retireBrokers fails unless the brokers hold no replicas, and keeps new topics off them.
func (h *Hook) retireBrokers(ctx context.Context, pods []pod, leaving []int32) error {
	if len(leaving) == 0 {
		return nil
	}
	return h.withBrokers(pods, func(c *admin.Client) error {
		registered, err := c.Brokers(ctx)
		if err != nil {
			return err
		}
		var ids []int32
		for _, b := range registered {
			if slices.Contains(leaving, b.ID) {
				ids = append(ids, b.ID)
			}
		}
		return h.retire(ctx, c, ids)
	})
}

// retire cordons the brokers that run, and unregisters the others. It fails if one has replicas.
func (h *Hook) retire(ctx context.Context, c *admin.Client, ids []int32) error {
	if len(ids) == 0 {
		return nil
	}
	plan, err := c.PlanDecommission(ctx, ids...)
	if err != nil {
		return fmt.Errorf("they must hold no replicas: %w", err)
	}
	held := 0
	for _, b := range plan.Brokers {
		if slices.Contains(ids, b.ID) {
			held += max(b.Replicas, b.ReplicasAfter)
		}
	}
	if held > 0 {
		return fmt.Errorf("they hold %d replicas; first run klamm broker decommission %s", held, strings.Trim(fmt.Sprint(ids), "[]"))
	}
	plan.Moves = nil // these are reassignments in progress between other brokers
	outcome, err := c.Execute(ctx, plan, admin.Execution{})
	if err != nil {
		return err
	}
	for _, warning := range outcome.Warnings {
		h.Log.Warn().Str("detail", warning).Msg("a step of the decommission failed")
	}
	return nil
}

// stopRollout deletes the Job of an earlier upgrade, and waits until its pod is gone.
func (h *Hook) stopRollout(ctx context.Context) error {
	path := h.path("/apis/batch/v1", "jobs/"+h.Name+"-rollout")
	type jobState struct {
		Metadata struct{ Finalizers []string }
		Status   struct{ Active int }
	}
	job, err := kubeapi.Get[jobState](ctx, h.API, path)
	if err == nil && job.Status.Active == 0 {
		return nil
	}
	if err == nil {
		err = h.API.Do(ctx, http.MethodDelete, path, kubeapi.DeleteOptions{PropagationPolicy: "Foreground"})
	}
	for err == nil {
		// This finalizer ends with the Job's pods. One of Argo CD can keep the Job until after this hook.
		job, err = kubeapi.Get[jobState](ctx, h.API, path)
		if err == nil && !slices.Contains(job.Metadata.Finalizers, "foregroundDeletion") {
			return nil
		}
		if err == nil && !wait.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
	if kubeapi.HasCode(err, http.StatusNotFound) {
		return nil
	}
	return err
}

// removeVoters removes the voters that are down first, so that each step keeps a majority.
func (h *Hook) removeVoters(ctx context.Context, pods []pod, leaving []int32) error {
	if len(leaving) == 0 {
		return nil
	}
	var down, up []int32
	staying := 0
	for _, p := range pods {
		switch {
		case p.controller && h.wants(p.member) && p.ready:
			staying++
		case slices.Contains(leaving, p.id()) && p.ready:
			up = append(up, p.id())
		case slices.Contains(leaving, p.id()):
			down = append(down, p.id())
		}
	}
	if staying <= h.Controllers/2 {
		return fmt.Errorf("only %d of the %d controllers that would remain are ready", staying, h.Controllers)
	}
	return h.withControllers(pods, func(c *admin.Client) error {
		for _, id := range append(down, up...) {
			quorum, err := c.Quorum(ctx)
			if err != nil {
				return err
			}
			if !quorum.IsVoter(id) {
				continue
			}
			if _, err := c.RemoveVoter(ctx, id, ""); err != nil {
				return err
			}
			h.Log.Info().Int32("node", id).Msg("removed a voter")
		}
		return nil
	})
}
