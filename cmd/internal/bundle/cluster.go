package bundle

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/inspect"
)

// maxGroupHistories bounds the groups whose rebalances are included, since each takes a request.
const maxGroupHistories = 100

// Quorum returns the parts that both brokers and controllers serve.
func Quorum(c *admin.Client) []Part {
	return []Part{
		jsonPart("cluster/quorum.json", c.Quorum),
		jsonPart("cluster/features.json", c.Features),
		{name: "cluster/metadata.txt", collect: func(ctx context.Context, w io.Writer) error {
			var img *metadata.Image
			if err := c.ReadMetadataLog(ctx, func(src inspect.Source) (err error) {
				img, err = inspect.ReadImage(src, inspect.At{})
				return err
			}); err != nil {
				return err
			}
			return writeImage(w, img)
		}},
		{name: "cluster/metadata-log.txt", collect: func(ctx context.Context, w io.Writer) error {
			var log *inspect.Copy
			if err := c.ReadMetadataLog(ctx, func(src inspect.Source) (err error) {
				log, err = inspect.Download(src)
				return err
			}); err != nil {
				return err
			}
			return log.Dump(w, inspect.Options{Format: inspect.CompactFormat}, inspect.Filter{SkipNoOps: true})
		}},
	}
}

// writeImage omits the digest, which would be wrong for an image from a broker.
func writeImage(w io.Writer, img *metadata.Image) error {
	return inspect.Show(w, img, "", inspect.Options{NoDigest: true})
}

// Cluster returns the parts that brokers serve.
func Cluster(c *admin.Client) []Part {
	return append(Quorum(c),
		jsonPart("cluster/health.json", c.Health),
		jsonPart("cluster/topics.json", c.Topics),
		jsonPart("cluster/reassignments.json", c.Reassignments),
		jsonPart("cluster/transactions.json", c.Transactions),
		jsonPart("cluster/losses.json", c.Losses),
		jsonPart("cluster/disks.json", func(ctx context.Context) (*admin.DiskUsage, error) { return c.DiskUsage(ctx) }),
		jsonPart("cluster/remote.json", func(ctx context.Context) (*admin.RemoteStatus, error) {
			status, err := c.RemoteStatus(ctx)
			if errors.Is(err, admin.ErrNoRemoteStorage) {
				return nil, nil // nothing is missing, so the file has null
			}
			return status, err
		}),
		jsonPart("cluster/mirrors.json", c.MirrorsIfEnabled),
		jsonPart("cluster/balancer.json", func(ctx context.Context) (*admin.BalancerStatus, error) {
			features, err := c.Features(ctx)
			if !slices.ContainsFunc(features, func(f admin.Feature) bool { return f.Name == balancerstate.Feature && f.Level > 0 }) {
				return nil, err // the balancer has never been on
			}
			return c.BalancerStatus(ctx)
		}),
		jsonPart("cluster/groups.json", func(ctx context.Context) ([]*admin.Group, error) {
			listed, err := c.Groups(ctx)
			if err != nil {
				return nil, err
			}
			return c.DescribeListedGroups(ctx, listed)
		}),
		Part{name: "cluster/rebalances.jsonl", collect: func(ctx context.Context, w io.Writer) error { return writeRebalances(ctx, w, c) }},
		Part{name: "cluster/configs.txt", collect: func(ctx context.Context, w io.Writer) error { return writeBrokerConfigs(ctx, w, c) }},
	)
}

func writeRebalances(ctx context.Context, w io.Writer, c *admin.Client) error {
	groups, first := c.Groups(ctx)
	for _, g := range groupsToExplain(groups) {
		history, err := c.ExplainGroup(ctx, g.ID)
		if err == nil {
			err = json.NewEncoder(w).Encode(history)
		}
		first = cmp.Or(first, err)
	}
	if first == nil && len(groups) > maxGroupHistories {
		return note(fmt.Sprintf("only %d of %d groups are included", maxGroupHistories, len(groups)))
	}
	return first
}

// groupsToExplain chooses the groups with members first, so that abandoned ones do not displace them.
func groupsToExplain(groups []admin.GroupSummary) []admin.GroupSummary {
	var withMembers, empty []admin.GroupSummary
	for _, g := range groups {
		if g.State == "Empty" {
			empty = append(empty, g)
		} else {
			withMembers = append(withMembers, g)
		}
	}
	return append(withMembers, empty...)[:min(len(groups), maxGroupHistories)]
}

// writeBrokerConfigs asks all brokers at once, so that a frozen one does not use up the others' time.
func writeBrokerConfigs(ctx context.Context, w io.Writer, c *admin.Client) error {
	brokers, err := c.Brokers(ctx)
	if err != nil {
		return err
	}
	texts, errs := make([]string, len(brokers)), make([]error, len(brokers))
	var group sync.WaitGroup
	for i, b := range brokers {
		group.Go(func() {
			var entries []admin.ConfigEntry
			entries, errs[i] = c.Configs(ctx, admin.BrokerResource(b.ID))
			for _, e := range entries {
				if !e.IsDefault() {
					texts[i] += fmt.Sprintf("broker %d, %s: %s\n", b.ID, e.Source, setting(e.Name, *cmp.Or(e.Value, new(hidden))))
				}
			}
		})
	}
	group.Wait()
	_, err = io.WriteString(w, strings.Join(texts, ""))
	return errors.Join(append(errs, err)...)
}
