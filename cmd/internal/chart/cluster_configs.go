package chart

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/kubeapi"
)

// clusterConfigsAnnotation on the ConfigMap NAME-founded holds the ClusterConfigs that a rollout last applied, as JSON.
const clusterConfigsAnnotation = "klamm/cluster-configs"

// ValidateClusterConfigs refuses the values that the cluster would refuse only at the end of the rollout.
func (r Release) ValidateClusterConfigs() error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(r.ClusterConfigs)) {
		key, known := config.DynamicKey(name)
		if !known {
			return fmt.Errorf("%s is unknown; use the chart and the image of one version", name)
		}
		_, err := key.Parse(r.ClusterConfigs[name])
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// configClient is the part of admin.Client that changes configs.
type configClient interface {
	Configs(context.Context, admin.ConfigResource) ([]admin.ConfigEntry, error)
	AlterConfigs(context.Context, admin.ConfigResource, admin.ConfigChanges) error
}

// applyClusterConfigs sets the topic policies and the balancer's keys for all brokers. A key that the
// values no longer have is unset, unless an operator has changed it since.
func (h *Hook) applyClusterConfigs(ctx context.Context, c configClient) error {
	_, path := h.foundedMap()
	mark, err := kubeapi.Get[kubeapi.Object](ctx, h.API, path)
	if err != nil && !kubeapi.HasCode(err, http.StatusNotFound) {
		return err
	}
	var applied map[string]string
	if text := mark.Metadata.Annotations[clusterConfigsAnnotation]; text != "" {
		if err := json.Unmarshal([]byte(text), &applied); err != nil {
			return fmt.Errorf("the annotation %s of the ConfigMap %s-founded is invalid; remove it: %w", clusterConfigsAnnotation, h.Name, err)
		}
	}
	if len(applied)+len(h.ClusterConfigs) == 0 {
		return nil
	}
	defaults := admin.ConfigResource{Type: kmsg.ConfigResourceTypeBroker}
	entries, err := c.Configs(ctx, defaults)
	if err != nil {
		return err
	}
	has := func(name, value string) bool {
		return slices.ContainsFunc(entries, func(e admin.ConfigEntry) bool {
			return e.Name == name && e.Value != nil && *e.Value == strings.TrimSpace(value)
		})
	}
	changes := make(admin.ConfigChanges)
	for name, value := range applied {
		if _, wanted := h.ClusterConfigs[name]; !wanted && has(name, value) {
			changes[name] = nil
		}
	}
	for name, value := range h.ClusterConfigs {
		if !has(name, value) {
			changes[name] = &value
		}
	}
	if len(changes) > 0 {
		if err := c.AlterConfigs(ctx, defaults, changes); err != nil {
			return err
		}
		h.Log.Info().Strs("keys", slices.Sorted(maps.Keys(changes))).Msg("changed the cluster's configs")
	}
	text, _ := json.Marshal(h.ClusterConfigs) // strings cannot fail
	quoted, _ := json.Marshal(string(text))
	return h.API.Do(ctx, http.MethodPatch, path, kubeapi.MergePatch(fmt.Sprintf(`{"metadata": {"annotations": {%q: %s}}}`, clusterConfigsAnnotation, quoted)))
}
