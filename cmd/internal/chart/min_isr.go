package chart

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/base/kubeapi"
)

const (
	minISRKey = "min.insync.replicas"
	// minISRAnnotation on the ConfigMap NAME-founded holds the value that a rollout last applied.
	minISRAnnotation = "klamm/min.insync.replicas"
)

// applyMinISR makes min.insync.replicas of the values the cluster's default. The controllers copy
// the static value only when they found the cluster. If the values no longer set the key, the
// chart's default returns, unless an operator has changed the cluster's since.
//
// A high value can make can-stop refuse every pod. A rollout therefore lowers the value before it
// stops pods, with onlyLower, and raises it afterwards.
func (r *rollout) applyMinISR(ctx context.Context, c *admin.Client, onlyLower bool) error {
	_, path := r.foundedMap()
	mark, err := kubeapi.Get[kubeapi.Object](ctx, r.API, path)
	if err != nil && !kubeapi.HasCode(err, http.StatusNotFound) {
		return err
	}
	applied := mark.Metadata.Annotations[minISRAnnotation]
	if applied == "" && r.MinISR == "" {
		return nil
	}
	defaults := admin.ConfigResource{Type: kmsg.ConfigResourceTypeBroker}
	entries, err := c.Configs(ctx, defaults)
	if err != nil {
		return err
	}
	var current string
	for _, entry := range entries {
		if entry.Name == minISRKey && entry.Value != nil {
			current = *entry.Value
		}
	}
	want := cmp.Or(r.MinISR, r.Node.Static[minISRKey])
	from, _ := strconv.Atoi(current) // 0 if it is not set
	if to, _ := strconv.Atoi(want); onlyLower && to >= from {
		return nil
	}
	if want != current && (r.MinISR != "" || current == applied) {
		if err := c.AlterConfigs(ctx, defaults, admin.ConfigChanges{minISRKey: &want}); err != nil {
			return err
		}
		r.Log.Info().Str("value", want).Msg("changed the cluster's default min.insync.replicas")
	}
	// Unlike the fields that markFounded applies, a merged one outlasts its next call.
	return r.API.Do(ctx, http.MethodPatch, path, kubeapi.MergePatch(fmt.Sprintf(`{"metadata": {"annotations": {%q: %q}}}`, minISRAnnotation, r.MinISR)))
}
