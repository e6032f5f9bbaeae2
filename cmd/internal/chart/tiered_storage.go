package chart

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/backend"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/protocol"
)

// checkTieredStorage refuses settings that would cut the brokers off from their remote records.
// Rollout would not notice a wrong bucket, because a broker is ready without it.
func (h *Hook) checkTieredStorage(ctx context.Context, pods []pod) error {
	status := h.remoteStatus(ctx, pods)
	if status == nil {
		return nil
	}
	store := h.Node.Remote
	if !store.Enabled {
		return fmt.Errorf("the cluster has finalized %s, so brokers cannot start without tieredStorage.url. "+
			`Keep the value, or follow docs/reference/tiered-storage.md#remove-the-bucket`, feature.Remote)
	}
	// A hook has neither the brokers' workload identity nor their volumes.
	accessible := store.AccessKeyID != "" && strings.HasPrefix(store.URL, "s3://")
	broken := slices.ContainsFunc(status.Problems, func(p admin.Problem) bool { return p.Kind == problem.RemoteUnavailable })
	if !accessible || broken || h.Rollback || h.Policy != CanStop {
		return nil
	}
	if err := readMarker(ctx, backend.SettingsOf(h.Node).Own, status.StoreID); err != nil {
		return fmt.Errorf("cannot read the cluster's identity object in %s with the new settings: %w. Check the values of tieredStorage, "+
			"and that no NetworkPolicy blocks this Job. rollout.policy=%s skips this check", store.URL, err, OneAtATime)
	}
	return nil
}

// remoteStatus returns nil if the cluster has no store, or if the brokers cannot tell.
func (h *Hook) remoteStatus(ctx context.Context, pods []pod) (status *admin.RemoteStatus) {
	err := h.withBrokers(pods, func(c *admin.Client) error {
		features, err := c.Features(ctx)
		if slices.ContainsFunc(features, func(f admin.Feature) bool { return f.Name == feature.Remote && f.Level > 0 }) {
			status, err = c.RemoteStatus(ctx)
		}
		return err
	})
	if err != nil && h.anyBrokerReady(pods) {
		h.Log.Warn().Err(err).Msg("cannot check whether the change affects tiered storage")
	}
	return status
}

func readMarker(ctx context.Context, c backend.Config, storeID string) error {
	id, err := protocol.ParseUUID(storeID)
	if err != nil {
		return fmt.Errorf("store ID: %w", err)
	}
	store, err := backend.Open(c)
	if err != nil {
		return err
	}
	body, err := store.Get(ctx, remote.Cluster{ID: id}.MarkerKey(), 0, objectstore.ToEnd)
	if err != nil {
		return err
	}
	return body.Close()
}
