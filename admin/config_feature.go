package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/cluster/ownfeature"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/protocol"
)

// checkClusterFeature refuses a config that needs klamm.cluster.version if the active controller would
// store and ignore it. A controller that knows the feature decides by itself. The check passes if the
// principal may not ask.
func (c *Client) checkClusterFeature(ctx context.Context, r ConfigResource, changes ConfigChanges) error {
	names := slices.Sorted(maps.Keys(changes))
	i := slices.IndexFunc(names, func(name string) bool {
		value := changes[name]
		return value != nil && ownfeature.NeedsCluster(name, *value)
	})
	if r.Type != kmsg.ConfigResourceTypeBroker || i < 0 {
		return nil
	}
	// The topic policies and the feature came with the same release.
	if _, err := c.policyReport(ctx); !errors.Is(err, errNoPolicies) {
		return nil
	}
	which := "all nodes"
	if ids := c.nodesWithoutClusterFeature(ctx); len(ids) > 0 {
		which = fmt.Sprintf("the nodes that lack %s (%s)", ownfeature.Cluster.Name, grammar.Some(ids))
	}
	return fmt.Errorf("%s cannot be set, because the active controller runs Kafka or an earlier release, and would ignore it; first upgrade %s", names[i], which)
}

// nodesWithoutClusterFeature returns the IDs of such brokers and voters, or none if the principal may
// not read the metadata log, or the node does not serve it.
func (c *Client) nodesWithoutClusterFeature(ctx context.Context) (names []string) {
	resp, err := describeQuorum().RequestWith(ctx, c.configNode())
	if err != nil {
		return nil
	}
	quorum, _, err := readQuorum(resp)
	if err != nil {
		return nil
	}
	var img *metadata.Image
	err = c.ReadMetadataLog(ctx, func(src inspect.Source) (err error) {
		img, err = inspect.ReadImage(src, inspect.At{})
		return err
	})
	if err != nil {
		return nil
	}
	ids := []protocol.NodeID{protocol.NodeID(quorum.Leader)} // its registration may still be that of an earlier incarnation
	for b := range img.Brokers() {
		if !ownfeature.Cluster.IsIn(b.Features) {
			ids = append(ids, b.ID)
		}
	}
	for _, voter := range quorum.Voters {
		if known, ok := img.Controller(protocol.NodeID(voter.Node)); !ok || !ownfeature.Cluster.IsIn(known.Features) {
			ids = append(ids, protocol.NodeID(voter.Node))
		}
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		names = append(names, fmt.Sprint(id))
	}
	return names
}
