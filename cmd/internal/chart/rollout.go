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
	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/base/wait"
)

const (
	// maxRefusal is how long can-stop may refuse all outdated pods while every pod is ready.
	// Waiting longer is unlikely to help.
	maxRefusal = time.Minute
	// maxRestarts is how often a pod of the new revision may restart before the rollout fails.
	maxRestarts = 3
)

// errCrashing ends a rollout at once. After any other error it waits, and tries again.
var errCrashing = errors.New("keeps restarting")

// errRefused marks the verdict of can-stop.
var errRefused = errors.New("no outdated pod can be stopped safely")

// errSurplusBrokers marks a refusal to unregister the brokers that were removed.
var errSurplusBrokers = errors.New("registered brokers have no pod")

// errNotApplied marks StatefulSets that differ from the release. Argo CD starts the rollout even if
// it has failed to apply one.
var errNotApplied = errors.New("the release has not been applied")

// rollout is the progress of one run of Rollout.
type rollout struct {
	*Hook
	begun, founded bool
	replacedPods   bool
	together       bool           // the outdated pods must restart at once
	progressed     time.Time      // when a pod was last replaced
	unsettled      time.Time      // when a pod was last seen not ready
	restarts       map[string]int // by pod UID, at first sight
}

// Rollout replaces the outdated pods, and returns when all pods are up to date and ready.
//
// Outdated pods that are not ready at the start are replaced at once, which makes a rollback
// possible in any state. After that no pod is stopped while an up-to-date one is not ready, so a
// bad revision does not spread.
func (h *Hook) Rollout(ctx context.Context) error {
	if _, err := h.passwords(); err != nil {
		return err
	}
	r := &rollout{Hook: h, progressed: time.Now(), restarts: make(map[string]int)}
	var reported string
	var refused time.Time // since when the cluster has refused without a break
	for {
		done, err := r.step(ctx)
		if !errors.Is(err, errRefused) && !errors.Is(err, errSurplusBrokers) && !errors.Is(err, errNotApplied) {
			refused = time.Time{}
		} else if refused.IsZero() {
			refused = time.Now()
		}
		switch timeout := saturate.Duration(h.TimeoutSeconds, time.Second); {
		case done:
			h.Log.Info().Msg("all pods are up to date and ready")
			return nil
		case err == nil:
		case errors.Is(err, errCrashing):
			return fmt.Errorf("%w. No further pod was stopped; correct the values and upgrade again, or run helm rollback", err)
		case errors.Is(err, errFixed):
			return err
		case (errors.Is(err, errSurplusBrokers) || errors.Is(err, errNotApplied)) && time.Since(refused) > min(maxRefusal, timeout):
			return err
		case !refused.IsZero() && time.Since(refused) > min(maxRefusal, timeout):
			return fmt.Errorf("%w. To accept the interruption, upgrade with rollout.policy=%s", err, OneAtATime)
		case time.Since(r.progressed) > timeout:
			return fmt.Errorf("no progress for %v (rollout.timeoutSeconds): %w", timeout, err)
		case err.Error() != reported:
			reported = err.Error()
			h.Log.Info().Str("reason", reported).Msg("waiting")
		}
		if !wait.Sleep(ctx, pollInterval) {
			return errors.New("interrupted; the next upgrade continues the rollout")
		}
	}
}

// step does what is possible now. Its error says what the rollout waits for.
func (r *rollout) step(ctx context.Context) (done bool, err error) {
	sets, pods, err := r.observe(ctx)
	if err != nil {
		return false, err
	}
	if !r.begun {
		if _, err := r.compareFixed(ctx, r.Name+"-founded"); err != nil {
			return false, err
		}
	}
	if err := r.checkApplied(sets); err != nil {
		return false, err
	}
	if err := r.markPaused(ctx, pods); err != nil {
		return false, err
	}
	if !r.begun && r.Policy == AllAtOnce {
		if r.together, err = r.mustRestartTogether(ctx, pods); err != nil {
			return false, err
		}
	}
	if !r.founded && anyReady(pods) {
		if err := r.recordFounding(ctx); err != nil {
			return false, err
		}
		r.founded = true
	}
	if slices.ContainsFunc(pods, func(p pod) bool { return !p.ready }) {
		r.unsettled = time.Now()
	}
	unchecked, err := r.replaceableUnchecked(pods)
	for _, p := range unchecked {
		if err := r.replace(ctx, p, false); err != nil {
			return false, err
		}
	}
	r.begun = true
	// Helm keeps a StatefulSet that a failed revision has added, which must not prevent the repair above.
	if err := r.checkSurplus(sets); err != nil {
		return false, err
	}
	if err != nil {
		if slices.ContainsFunc(pods, func(p pod) bool { return p.controller && !p.ready && p.phase == "Running" }) {
			_, _ = r.addVoters(ctx, pods) // it may lack only its vote; err says more than a failure here
		}
		return false, err
	}
	if len(unchecked) > 0 {
		return false, nil
	}
	return r.stepWhileReady(ctx, pods)
}

// checkSurplus fails if the brokers' StatefulSet remains in a release without one.
func (r Release) checkSurplus(sets []kubeapi.StatefulSet) error {
	for _, set := range sets {
		if r.roleOf(set) == "broker" && r.Brokers == 0 && set.Metadata.DeletionTimestamp == "" {
			return fmt.Errorf("%w: the StatefulSet %s is no longer part of it. Run kubectl delete statefulset %[2]s, or let Argo CD prune, without PruneLast",
				errNotApplied, set.Metadata.Name)
		}
	}
	return nil
}

// checkApplied fails unless the release's StatefulSets exist with its values.
func (r Release) checkApplied(sets []kubeapi.StatefulSet) error {
	roles := []string{"controller"}
	if r.Brokers > 0 {
		roles = append(roles, "broker")
	}
	for _, role := range roles {
		i := slices.IndexFunc(sets, func(set kubeapi.StatefulSet) bool {
			return r.roleOf(set) == role && set.Metadata.DeletionTimestamp == ""
		})
		if i < 0 {
			return fmt.Errorf("%w: the StatefulSet %s-%s is missing. See why it was not created, and upgrade again", errNotApplied, r.Name, role)
		}
		if m := sets[i].Metadata; m.Annotations[revisionAnnotation] != r.Revision {
			return fmt.Errorf("%w: the StatefulSet %s has other values. See why it was not updated, and upgrade again", errNotApplied, m.Name)
		}
	}
	return nil
}

// PausedPods returns the names in the list of paused pods, which commas or white space separate.
func PausedPods(list string) []string {
	return strings.FieldsFunc(list, func(c rune) bool { return c == ',' || c <= ' ' })
}

// markPaused keeps the rollout from deleting a pod in which an offline command may be running.
func (r *rollout) markPaused(ctx context.Context, pods []pod) error {
	paused, err := kubeapi.Get[kubeapi.Object](ctx, r.API, r.path("/api/v1", "configmaps/"+r.Name+"-paused"))
	if kubeapi.HasCode(err, http.StatusNotFound) {
		return nil
	}
	names := PausedPods(paused.Data["pods"])
	for i, p := range pods {
		if !p.ready && p.phase == "Running" && slices.Contains(names, p.name) {
			pods[i].phase, pods[i].outdated = "paused", false
		}
	}
	return err
}

// mustRestartTogether reports whether new pods could not join the outdated ones, or whether the
// StatefulSet would not create them beside those. Helm reuses values and restores old ones, so
// the policy AllAtOnce alone must not cause an outage.
func (r *rollout) mustRestartTogether(ctx context.Context, pods []pod) (bool, error) {
	outdated := slices.DeleteFunc(slices.Clone(pods), func(p pod) bool { return !p.outdated })
	if slices.ContainsFunc(outdated, func(p pod) bool { return p.lacksClaim }) {
		return true, nil
	}
	// A failure of DNS or of the network says nothing about the settings.
	reached, err := r.reachable(ctx, outdated)
	return err == nil && r.connect(ctx, reached) != nil, err
}

// replaceableUnchecked returns the pods to delete without asking the cluster. If it returns
// neither pods nor an error, all pods are ready.
func (r *rollout) replaceableUnchecked(pods []pod) ([]pod, error) {
	unchecked := slices.DeleteFunc(slices.Clone(pods), func(p pod) bool { return !p.outdated || (p.ready && !r.together) })
	if !r.begun && len(unchecked) > 0 {
		return unchecked, nil
	}
	var awaited []string
	for _, p := range pods {
		first, seen := r.restarts[p.uid]
		if !seen {
			first, r.restarts[p.uid] = p.restarts, p.restarts
		}
		switch {
		case p.outdated || (p.ready && r.wants(p.member)):
		case p.restarts-first >= maxRestarts:
			return nil, fmt.Errorf("pod %s %w; kubectl logs --previous %[1]s shows why", p.name, errCrashing)
		default:
			awaited = append(awaited, fmt.Sprintf("%s (%s)", p.name, strings.ToLower(p.phase)))
		}
	}
	if len(awaited) > 0 {
		return nil, fmt.Errorf("pods are not ready: %s", strings.Join(awaited, ", "))
	}
	return unchecked[:min(1, len(unchecked))], nil
}

// stepWhileReady replaces one outdated pod, or completes the rollout.
func (r *rollout) stepWhileReady(ctx context.Context, pods []pod) (done bool, err error) {
	active, err := r.addVoters(ctx, pods)
	if err != nil {
		return false, err
	}
	// The active controller goes last, so that there is only one election.
	var outdated, last []pod
	for _, p := range pods {
		if p.outdated && p.id() == active {
			last = append(last, p)
		} else if p.outdated {
			outdated = append(outdated, p)
		}
	}
	if outdated = append(outdated, last...); len(outdated) == 0 {
		err := r.finish(ctx, pods)
		return err == nil, err
	}
	if time.Since(r.unsettled) < saturate.Duration(r.SettleSeconds, time.Second) {
		return false, errors.New("DNS caches may still hold a pod's old address (rollout.settleSeconds)")
	}
	if r.Policy == OneAtATime {
		return false, r.replace(ctx, outdated[0], false)
	}
	return false, r.withBrokers(pods, func(c *admin.Client) error {
		if err := r.applyMinISR(ctx, c, true); err != nil {
			return err
		}
		var refusal error
		for _, p := range outdated {
			check, err := c.CanStop(ctx, p.id())
			if err != nil {
				return fmt.Errorf("can-stop %d: %w", p.id(), err)
			}
			if check.Safe {
				return r.replace(ctx, p, true)
			}
			refusal = fmt.Errorf("%w: without %s, %s", errRefused, p.name, describeRisk(check))
		}
		return refusal
	})
}

func describeRisk(check *admin.StopCheck) string {
	if v := check.Voters; v.Concerned && v.Left < v.Needed {
		return fmt.Sprintf("only %d of %d voters would remain", v.Left, v.All)
	}
	if i := slices.IndexFunc(check.Partitions, func(p admin.AffectedPartition) bool { return p.LostRecords > 0 }); i >= 0 {
		p := check.Partitions[i]
		return fmt.Sprintf("%s-%d would lose up to %d acknowledged records", p.Topic, p.Partition, p.LostRecords)
	}
	p := check.Partitions[0]
	return fmt.Sprintf("%d partitions would be impaired, such as %s-%d (%s)", len(check.Partitions), p.Topic, p.Partition, p.Why)
}

// replace deletes a pod, which its StatefulSet then creates with the new revision. An eviction
// also consults the disruption budget, and so cannot coincide with the drain of a node.
func (r *rollout) replace(ctx context.Context, p pod, evict bool) (err error) {
	path := r.path("/api/v1", "pods/"+p.name)
	options := kubeapi.DeleteOptions{Preconditions: kubeapi.Preconditions{UID: p.uid}}
	if evict {
		eviction := kubeapi.Object{APIVersion: "policy/v1", Kind: "Eviction", Metadata: kubeapi.Metadata{Name: p.name}, DeleteOptions: &options}
		err = r.API.Do(ctx, http.MethodPost, path+"/eviction", eviction)
	} else {
		err = r.API.Do(ctx, http.MethodDelete, path, options)
	}
	if err != nil {
		return err
	}
	r.progressed, r.replacedPods = time.Now(), true
	r.Log.Info().Str("pod", p.name).Bool("was_ready", p.ready).Msg("replacing a pod")
	return nil
}

// addVoters gives their votes back to controllers that have returned with their old volumes. New
// ones add themselves. It returns the ID of the active controller.
func (r *rollout) addVoters(ctx context.Context, pods []pod) (active int32, err error) {
	err = r.withControllers(pods, func(c *admin.Client) error {
		quorum, err := c.Quorum(ctx)
		if err != nil {
			return err
		}
		active = quorum.Leader
		for _, m := range members(r.Controllers, 0) {
			observes := slices.ContainsFunc(quorum.Observers, func(o admin.QuorumReplica) bool { return o.Node == m.id() })
			if quorum.IsStatic() || quorum.IsVoter(m.id()) || !observes {
				continue
			}
			if _, err := c.AddVoter(ctx, m.id(), ""); err != nil {
				return err
			}
			r.Log.Info().Int32("node", m.id()).Msg("added a voter")
		}
		return nil
	})
	return active, err
}
