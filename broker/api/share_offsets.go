package api

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/coordinator/group"
	"github.com/klamm/klamm/broker/internal/share/sharestate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

const (
	// describeSharesTimeout bounds the wait for other brokers, for all groups of a request.
	describeSharesTimeout = 20 * time.Second
	// These bound what one request has queued at the coordinators at a time.
	describedGroupsPerStep     = 100
	describedPartitionsPerStep = 4096
)

type (
	describedShareGroup     = kmsg.DescribeShareGroupOffsetsResponseGroup
	describedShareTopic     = kmsg.DescribeShareGroupOffsetsResponseGroupTopic
	describedSharePartition = kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition
)

func (h *Shares) describeOffsets(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.DescribeShareGroupOffsetsRequest)
	if !h.Service.Enabled() {
		return refuseShare(body, errSharesDisabled)
	}
	return server.Answer{Wait: func(ctx context.Context) server.Answer {
		ctx, cancel := context.WithTimeout(ctx, describeSharesTimeout)
		defer cancel()
		resp := &kmsg.DescribeShareGroupOffsetsResponse{Version: body.Version}
		d := sharesDescription{Shares: h, req: req, complete: make(map[string]describedShareGroup)}
		for groups := range slices.Chunk(body.Groups, describedGroupsPerStep) {
			resp.Groups = append(resp.Groups, d.describeGroups(ctx, groups)...)
		}
		d.readProgress(ctx)
		return server.Answer{Response: resp}
	}}
}

// sharesDescription builds the response to one DescribeShareGroupOffsets. It asks about many groups together,
// because each read of a coordinator costs a commit, which concurrent reads share.
type sharesDescription struct {
	*Shares
	req *server.Request
	// complete has the groups that are described with all their topics. A repeated group shares that list.
	complete map[string]describedShareGroup
	// pending are the partitions of the response that still lack their progress, and keys identify them.
	pending []*describedSharePartition
	keys    []sharestate.Key
}

func (d *sharesDescription) describeGroups(ctx context.Context, groups []kmsg.DescribeShareGroupOffsetsRequestGroup) []describedShareGroup {
	listings := make(map[string]*coordinator.Call)
	for _, g := range groups {
		if _, known := d.complete[g.GroupID]; g.Topics == nil && !known && listings[g.GroupID] == nil {
			listings[g.GroupID] = d.Groups.submit(d.Image(), g.GroupID, group.ListShares{Group: g.GroupID})
		}
	}
	result := make([]describedShareGroup, len(groups))
	for i, g := range groups {
		described, known := d.complete[g.GroupID]
		if g.Topics != nil {
			described = describedShareGroup{GroupID: g.GroupID, Topics: d.describeTopics(g.GroupID, g.Topics)}
		} else if !known {
			described = d.describeAllTopics(ctx, g.GroupID, listings[g.GroupID])
			d.complete[g.GroupID] = described
		}
		result[i] = described
		if len(d.keys) >= describedPartitionsPerStep {
			d.readProgress(ctx)
		}
	}
	return result
}

// describeAllTopics describes the group's topics that the client may see. As in Kafka, an
// unknown group has none.
func (d *sharesDescription) describeAllTopics(ctx context.Context, groupID string, listing *coordinator.Call) describedShareGroup {
	reply, err := d.Groups.awaitInTime(ctx, listing)
	if err != nil && !errors.Is(err, protocol.ErrGroupIDNotFound) {
		return describedShareGroup{GroupID: groupID, ErrorCode: int16(protocol.CodeOf(err)), ErrorMessage: protocol.MessageOf(err)}
	}
	var topics []kmsg.DescribeShareGroupOffsetsRequestGroupTopic
	initialized, _ := reply.(map[protocol.UUID][]int32)
	for id, partitions := range initialized {
		if topic, ok := d.Image().TopicByID(id); ok && d.req.Allows(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, topic.Name) {
			topics = append(topics, kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: topic.Name, Partitions: partitions})
		}
	}
	slices.SortFunc(topics, func(a, b kmsg.DescribeShareGroupOffsetsRequestGroupTopic) int { return cmp.Compare(a.Topic, b.Topic) })
	return describedShareGroup{GroupID: groupID, Topics: d.describeTopics(groupID, topics)}
}

// describeTopics returns a group's part of the response, which readProgress completes. As in Kafka, an
// unknown topic has no offsets and no error.
func (d *sharesDescription) describeTopics(groupID string, topics []kmsg.DescribeShareGroupOffsetsRequestGroupTopic) []describedShareTopic {
	described, img := make([]describedShareTopic, len(topics)), d.Image()
	for i, t := range topics {
		out := &described[i]
		out.Topic, out.Partitions = t.Topic, make([]describedSharePartition, len(t.Partitions))
		code := protocol.None
		if !d.req.Authorize(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, t.Topic) {
			code = protocol.ErrTopicAuthorizationFailed
		} else if topic, ok := img.Topic(t.Topic); ok {
			out.TopicID = topic.ID
		}
		for j, index := range t.Partitions {
			out.Partitions[j] = describedSharePartition{Partition: index, StartOffset: sharestate.Unset, Lag: sharestate.Unset, ErrorCode: int16(code)}
			if out.TopicID != (protocol.UUID{}) {
				d.keys = append(d.keys, sharestate.Key{Group: groupID, Partition: sharestate.Partition{TopicID: out.TopicID, Index: index}})
				d.pending = append(d.pending, &out.Partitions[j])
			}
		}
	}
	return described
}

func (d *sharesDescription) readProgress(ctx context.Context) {
	for i, progress := range d.Service.Progress(ctx, d.keys) {
		p := d.pending[i]
		p.StartOffset, p.LeaderEpoch, p.Lag = progress.StartOffset, int32(progress.LeaderEpoch), progress.Lag
		p.ErrorCode, p.ErrorMessage = int16(protocol.CodeOf(progress.Err)), protocol.MessageOf(progress.Err)
	}
	d.pending, d.keys = nil, nil
}

// checkGroup returns the error for a request that changes a group's offsets.
func (h *Shares) checkGroup(groupID string) error {
	switch {
	case !h.Service.Enabled():
		return errSharesDisabled
	case groupID == "":
		return protocol.ErrInvalidGroupID
	}
	return nil
}

// readableTopic returns a topic that exists and that the client may read.
func (h *Shares) readableTopic(req *server.Request, name string) (*metadata.Topic, error) {
	if !readsTopic(req)(name) {
		return nil, protocol.ErrTopicAuthorizationFailed
	}
	if topic, ok := h.Image().Topic(name); ok {
		return topic, nil
	}
	return nil, protocol.ErrUnknownTopicOrPartition
}

func (h *Shares) alterOffsets(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.AlterShareGroupOffsetsRequest)
	if err := h.checkGroup(body.GroupID); err != nil {
		return refuseShare(body, err)
	}
	resp := &kmsg.AlterShareGroupOffsetsResponse{Version: body.Version}
	reset := group.ResetShares{Group: body.GroupID, Offsets: make(map[protocol.UUID]map[int32]int64)}
	for _, t := range body.Topics {
		out := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: t.Topic}
		topic, topicErr := h.readableTopic(req, t.Topic)
		if topicErr == nil {
			out.TopicID = topic.ID
			if reset.Offsets[topic.ID] == nil {
				reset.Offsets[topic.ID] = make(map[int32]int64)
			}
		}
		for _, p := range t.Partitions {
			err := topicErr
			switch {
			case err != nil:
			case p.Partition < 0 || int(p.Partition) >= topic.NumPartitions():
				err = protocol.ErrUnknownTopicOrPartition
			case p.StartOffset < sharestate.Unset:
				err = protocol.Errorf(protocol.ErrInvalidRequest, "The start offset %d is below -1.", p.StartOffset)
			default:
				reset.Offsets[topic.ID][p.Partition] = p.StartOffset
			}
			out.Partitions = append(out.Partitions, kmsg.AlterShareGroupOffsetsResponseTopicPartition{
				Partition: p.Partition, ErrorCode: int16(protocol.CodeOf(err)), ErrorMessage: protocol.MessageOf(err),
			})
		}
		resp.Topics = append(resp.Topics, out)
	}
	return server.Answer{Wait: func(ctx context.Context) server.Answer {
		if err := h.reset(ctx, reset, resp); err != nil {
			return refuseShare(body, err)
		}
		return server.Answer{Response: resp}
	}}
}

// reset sets start offsets, and adds the share coordinators' errors to resp.
func (h *Shares) reset(ctx context.Context, reset group.ResetShares, resp *kmsg.AlterShareGroupOffsetsResponse) error {
	reply, err := h.call(ctx, reset.Group, reset)
	if err != nil {
		return err
	}
	initialized, err := h.initializeAndConfirm(ctx, reply.(*kmsg.InitializeShareGroupStateRequest))
	failed := make(map[sharestate.Partition]kmsg.InitializeShareGroupStateResponseTopicPartition)
	for _, t := range initialized.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				failed[sharestate.Partition{TopicID: t.TopicID, Index: p.Partition}] = p
			}
		}
	}
	for _, t := range resp.Topics {
		for i, p := range t.Partitions {
			if f, ok := failed[sharestate.Partition{TopicID: t.TopicID, Index: p.Partition}]; ok {
				t.Partitions[i].ErrorCode, t.Partitions[i].ErrorMessage = f.ErrorCode, f.ErrorMessage
			}
		}
	}
	return err
}

// initializeAndConfirm sends a request to the share coordinators, and their response to the group. Without the
// second step, the next member would have the partitions initialized again.
func (h *Shares) initializeAndConfirm(ctx context.Context, req *kmsg.InitializeShareGroupStateRequest) (*kmsg.InitializeShareGroupStateResponse, error) {
	resp := h.Service.Do(ctx, req).(*kmsg.InitializeShareGroupStateResponse)
	_, err := h.call(ctx, req.GroupID, group.SharesInitialized{Request: req, Response: resp})
	return resp, err
}

func (h *Shares) deleteOffsets(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.DeleteShareGroupOffsetsRequest)
	if err := h.checkGroup(body.GroupID); err != nil {
		return refuseShare(body, err)
	}
	resp := &kmsg.DeleteShareGroupOffsetsResponse{Version: body.Version}
	var ids []protocol.UUID
	for _, t := range body.Topics {
		topic, err := h.readableTopic(req, t.Topic)
		out := kmsg.DeleteShareGroupOffsetsResponseTopic{Topic: t.Topic, ErrorCode: int16(protocol.CodeOf(err))}
		if err == nil {
			out.TopicID, ids = topic.ID, append(ids, topic.ID)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return server.Answer{Wait: func(ctx context.Context) server.Answer {
		results, err := h.deleteTopics(ctx, body.GroupID, ids)
		if err != nil {
			return refuseShare(body, err)
		}
		for i := range resp.Topics {
			t := &resp.Topics[i]
			if err, had := results[t.TopicID]; had {
				t.ErrorCode, t.ErrorMessage = int16(protocol.CodeOf(err)), protocol.MessageOf(err)
			} else if t.ErrorCode == 0 {
				t.ErrorCode, t.ErrorMessage = int16(protocol.ErrUnknownTopicOrPartition), new("The group has no offsets in the topic.")
				t.TopicID = protocol.UUID{} // as in Kafka
			}
		}
		return server.Answer{Response: resp}
	}}
}

// deleteTopics deletes a group's state in topics, and returns the results of those that had some.
func (h *Shares) deleteTopics(ctx context.Context, groupID string, ids []protocol.UUID) (map[protocol.UUID]error, error) {
	reply, err := h.call(ctx, groupID, group.DeleteShares{Group: groupID, Topics: ids})
	if err != nil {
		return nil, err
	}
	req := reply.(*kmsg.DeleteShareGroupStateRequest)
	results, deleted := h.Service.Delete(ctx, req), group.SharesDeleted{Group: groupID}
	for _, t := range req.Topics {
		if results[t.TopicID] == nil {
			results[t.TopicID], deleted.Topics = nil, append(deleted.Topics, t.TopicID)
		}
	}
	_, err = h.call(ctx, groupID, deleted)
	return results, err
}
