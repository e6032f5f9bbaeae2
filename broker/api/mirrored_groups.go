package api

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/broker/coordinator/group"
	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/broker/internal/share/sharestate"
	"github.com/klamm/klamm/internal/cluster/mirrorgroups"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/request/calls"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

const (
	// mirroredStepTimeout limits the wait for the group coordinators, and then that for the share coordinators. Both end
	// before the client gives up, so that one unavailable partition costs only its own groups.
	mirroredStepTimeout = 2 * time.Second
	// parallelShareGroups is how many share groups of a request are initialized at once. They wait for
	// their coordinators, so the number does not follow the processors.
	parallelShareGroups = 64
)

// MirrorHandlers serve the calls with which a mirror reads and writes the positions of groups of every type.
func (h *Shares) MirrorHandlers() []calls.Handler {
	return []calls.Handler{
		calls.HandleLater(mirrorgroups.DescribeCall, h.describeMirrored),
		calls.HandleLater(mirrorgroups.WriteCall, h.writeMirrored),
	}
}

// mirroredTopics returns those of a request's topics that a mirror has, with the same ID.
func mirroredTopics(img *metadata.Image, ids mirrorgroups.TopicIDs) map[string]group.MirroredTopic {
	topics := make(map[string]group.MirroredTopic)
	for name, id := range ids {
		t, exists := img.Topic(name)
		if state := mirrorstate.TopicOf(img, name); exists && t.ID.String() == id && state.Mirror != "" {
			topics[name] = group.MirroredTopic{ID: t.ID, StartMs: state.StartMs}
		}
	}
	return topics
}

// shardReply is the result of an event for one partition of __consumer_offsets.
type shardReply[T any] struct {
	shard int32
	value T
	err   error
}

// askShards waits for the replies concurrently, because each may need a commit.
func askShards[T, E any](ctx context.Context, h *Groups, events map[int32]E) []shardReply[T] {
	ctx, cancel := context.WithTimeout(ctx, mirroredStepTimeout)
	defer cancel()
	replies := make([]shardReply[T], len(events))
	var waiting sync.WaitGroup
	for i, shard := range slices.Sorted(maps.Keys(events)) {
		call := h.shards.Submit(shard, events[shard])
		waiting.Go(func() {
			reply, err := h.awaitInTime(ctx, call)
			value, _ := reply.(T)
			replies[i] = shardReply[T]{shard, value, err}
		})
	}
	waiting.Wait()
	return replies
}

func (h *Shares) describeMirrored(ctx context.Context, req *server.Request, in mirrorgroups.DescribeRequest) (d mirrorgroups.Description, _ error) {
	img := h.Image()
	offsetsTopic, exists := img.Topic(protocol.OffsetsTopic)
	if !exists {
		return d, nil
	}
	topics := mirroredTopics(img, in.Topics)
	// A client that may change the positions must see all of them, or a promotion would leave some behind.
	seesAll, mayDescribe := calls.Permits(req, wire.ChangePositions), calls.TopicFilter(req)
	maps.DeleteFunc(topics, func(name string, _ group.MirroredTopic) bool { return !seesAll && !mayDescribe(name) })
	d.NumShards = offsetsTopic.NumPartitions()
	events := make(map[int32]group.ListMirrored)
	for shard := range int32(d.NumShards) {
		events[shard] = group.ListMirrored{Topics: topics}
	}
	for _, reply := range askShards[[]mirrorgroups.Position](ctx, h.Groups, events) {
		if reply.err == nil {
			d.Shards, d.Positions = append(d.Shards, reply.shard), append(d.Positions, reply.value...)
		}
	}
	unknown := h.addStartOffsets(ctx, d.Positions, topics)
	for _, p := range d.Positions {
		// Describe on the cluster, which the client has, lists the names of all groups.
		if !seesAll && !req.Allows(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeGroup, string(p.Group)) {
			unknown[p.Group] = protocol.ErrGroupAuthorizationFailed
		}
	}
	d.Positions = slices.DeleteFunc(d.Positions, func(p mirrorgroups.Position) bool {
		isDeletedCopy := !p.IsOwn() && p.Offset == sharestate.Unset
		return unknown[p.Group] != nil || isDeletedCopy
	})
	for _, name := range slices.Sorted(maps.Keys(unknown)) {
		d.Unknown = append(d.Unknown, mirrorgroups.NewGroupError(name, unknown[name]))
	}
	return d, nil
}

// addStartOffsets completes the positions of share groups, and returns the groups for which that has failed.
func (h *Shares) addStartOffsets(ctx context.Context, positions []mirrorgroups.Position, topics map[string]group.MirroredTopic) map[mirrorgroups.Text]error {
	ctx, cancel := context.WithTimeout(ctx, mirroredStepTimeout)
	defer cancel()
	var shares []*mirrorgroups.Position
	var keys []sharestate.Key
	for i, p := range positions {
		if p.Share {
			shares = append(shares, &positions[i])
			keys = append(keys, sharestate.Key{Group: string(p.Group), Partition: sharestate.Partition{TopicID: topics[p.Topic].ID, Index: p.Partition}})
		}
	}
	failed := make(map[mirrorgroups.Text]error)
	for i, summary := range h.Service.Summaries(ctx, keys) {
		shares[i].Offset = shareOffset(*shares[i], summary.StartOffset)
		if summary.Err != nil {
			failed[shares[i].Group] = summary.Err
		}
	}
	return failed
}

// shareOffset returns the offset of a share group's position. An unfinished copy may have been replacing a higher
// start offset of the group's own, which must not pass for a copy.
func shareOffset(p mirrorgroups.Position, startOffset int64) int64 {
	if p.Stale && p.Offset != mirrorgroups.NoOffset {
		return min(p.Offset, startOffset)
	}
	return startOffset
}

func (h *Shares) writeMirrored(ctx context.Context, _ *server.Request, in mirrorgroups.WriteRequest) (result mirrorgroups.WriteResult, _ error) {
	img := h.Image()
	if len(in.Changes) > mirrorgroups.MaxChanges {
		return result, protocol.Errorf(protocol.ErrInvalidRequest, "At most %d changes are allowed.", mirrorgroups.MaxChanges)
	}
	topics, events := mirroredTopics(img, in.Topics), make(map[int32]group.ChangeMirrored)
	for _, changes := range mirrorgroups.ByGroup(mirrorgroups.Sort(in.Changes)) {
		if err := h.checkChanges(img, topics, changes); err != nil {
			result.Failed = append(result.Failed, mirrorgroups.NewGroupError(changes[0].Group, err))
			continue
		}
		shard := shardOf(img, string(changes[0].Group))
		events[shard] = group.ChangeMirrored{Topics: topics, Changes: append(events[shard].Changes, changes...), Final: in.Final}
	}
	var shares []*kmsg.InitializeShareGroupStateRequest
	for _, reply := range askShards[group.MirroredChanged](ctx, h.Groups, events) {
		if reply.err != nil {
			for _, changes := range mirrorgroups.ByGroup(events[reply.shard].Changes) {
				result.Failed = append(result.Failed, mirrorgroups.NewGroupError(changes[0].Group, reply.err))
			}
		}
		result.Failed, shares = append(result.Failed, reply.value.Failed...), append(shares, reply.value.Initialize...)
	}
	result.Failed = append(result.Failed, h.initializeAll(ctx, shares)...)
	return result, nil
}

func (h *Shares) checkChanges(img *metadata.Image, topics map[string]group.MirroredTopic, changes []mirrorgroups.Change) error {
	for _, c := range changes {
		_, isMirrored := topics[c.Topic]
		_, exists := img.Partition(c.TopicPartition())
		switch err := c.Validate(); {
		case err != nil:
			return protocol.Errorf(protocol.ErrInvalidRequest, "The change is invalid: %v.", err)
		case !isMirrored || !exists:
			return protocol.ErrUnknownTopicOrPartition
		case c.Share && !h.Service.Enabled():
			return errSharesDisabled
		}
	}
	return nil
}

// initializeAll gives the share coordinators the start offsets of several groups.
func (h *Shares) initializeAll(ctx context.Context, requests []*kmsg.InitializeShareGroupStateRequest) (failed []mirrorgroups.GroupError) {
	ctx, cancel := context.WithTimeout(ctx, mirroredStepTimeout)
	defer cancel()
	errs := make([]error, len(requests))
	var running errgroup.Group
	running.SetLimit(parallelShareGroups)
	for i, req := range requests {
		running.Go(func() error {
			resp, err := h.initializeAndConfirm(ctx, req)
			for _, t := range resp.Topics {
				for _, p := range t.Partitions {
					err = cmp.Or(peer.ErrorOf(p.ErrorCode, p.ErrorMessage), err)
				}
			}
			errs[i] = err
			return nil
		})
	}
	_ = running.Wait() // the errors are in errs
	for i, err := range errs {
		if err != nil {
			failed = append(failed, mirrorgroups.NewGroupError(mirrorgroups.Text(requests[i].GroupID), err))
		}
	}
	return failed
}
