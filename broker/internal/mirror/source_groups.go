package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

const (
	// parallelGroups is how many requests for offsets share a connection, which hides the round trip.
	parallelGroups = 16
	// lastFetchOfOneGroup is the last version of OffsetFetch in the layout that every source has.
	lastFetchOfOneGroup = 7
)

// groupOffset is a committed offset on the source.
type groupOffset struct {
	group string
	protocol.TopicPartition
	offset   int64
	metadata string
}

// readGroupOffsets returns the offsets of the matching groups, with those of a group together. After an
// error it returns those that it could read.
func (s *source) readGroupOffsets(ctx context.Context, matches func(group string) bool) (all []groupOffset, _ error) {
	var failed firstError
	for _, address := range slices.Sorted(maps.Values(s.brokers)) {
		failed.add(s.with(ctx, address, func(conn peer.Conn) error {
			groups, err := listGroups(ctx, conn, matches)
			if err != nil {
				return err
			}
			offsets, errs := make([][]groupOffset, len(groups)), make([]error, len(groups))
			var requests errgroup.Group
			requests.SetLimit(parallelGroups)
			for i, group := range groups {
				requests.Go(func() error { offsets[i], errs[i] = fetchOffsets(ctx, conn, group); return nil })
			}
			_ = requests.Wait() // the errors are in errs
			all = append(all, slices.Concat(offsets...)...)
			if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
				return fmt.Errorf("read the offsets of the group %.250q: %w", groups[i], errs[i])
			}
			return nil
		}))
	}
	return all, failed.err
}

// listGroups returns the matching groups that a broker coordinates. A share group has no committed offsets.
func listGroups(ctx context.Context, conn peer.Conn, matches func(string) bool) (groups []string, _ error) {
	req := kmsg.NewPtrListGroupsRequest()
	wire.Proof.Set(&req.UnknownTags, nil) // a promotion must not miss a group
	resp, err := request[*kmsg.ListGroupsResponse](ctx, conn, req)
	if err != nil {
		return nil, err
	}
	if code := protocol.Error(resp.ErrorCode); code != protocol.None {
		return nil, fmt.Errorf("list the groups: %w", refusedBySource(code))
	}
	for _, g := range resp.Groups {
		if g.ProtocolType != "share" && matches(g.Group) {
			groups = append(groups, g.Group)
		}
	}
	slices.Sort(groups)
	return groups, nil
}

func fetchOffsets(ctx context.Context, conn peer.Conn, group string) (offsets []groupOffset, _ error) {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group = group
	resp, err := request[*kmsg.OffsetFetchResponse](ctx, conn, upTo{req, lastFetchOfOneGroup})
	if err != nil {
		return nil, err
	}
	if code := protocol.Error(resp.ErrorCode); code != protocol.None {
		return nil, refusedBySource(code)
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if code := protocol.Error(p.ErrorCode); code != protocol.None {
				return nil, refusedBySource(code)
			}
			o := groupOffset{group: group, TopicPartition: protocol.TopicPartition{Topic: t.Topic, Partition: p.Partition}, offset: p.Offset}
			if p.Metadata != nil {
				o.metadata = *p.Metadata
			}
			if o.offset >= 0 {
				offsets = append(offsets, o)
			}
		}
	}
	return offsets, nil
}
