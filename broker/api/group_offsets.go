package api

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator/group"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// The versions from which topics are named by ID.
const (
	commitByID = 10
	fetchByID  = 10
)

// offsetCommit collects the offsets of a request whose partitions exist.
type offsetCommit struct {
	event group.Commit
	codes []*int16 // where the response has the result of each offset
}

// reserve makes room for some offsets of a topic, unless that is nil.
func (c *offsetCommit) reserve(topic *metadata.Topic, count int) {
	if topic != nil {
		c.event.Offsets, c.codes = slices.Grow(c.event.Offsets, count), slices.Grow(c.codes, count)
	}
}

// add adds one offset. If the topic does not exist, it is nil and code is already set.
func (c *offsetCommit) add(topic *metadata.Topic, partition int32, offset int64, leaderEpoch int32, text *string, code *int16) {
	if topic == nil {
		return
	}
	if _, ok := topic.Partition(partition); !ok {
		*code = int16(protocol.ErrUnknownTopicOrPartition)
		return
	}
	o := group.NewOffset{
		TopicIDPartition: group.TopicIDPartition{Topic: topic.Name, ID: topic.ID, Partition: partition},
		Offset:           offset, LeaderEpoch: leaderEpoch,
	}
	if text != nil {
		o.Metadata = *text
	}
	c.event.Offsets, c.codes = append(c.event.Offsets, o), append(c.codes, code)
}

// setResults puts the coordinator's results, or its failure, into the response.
func (c *offsetCommit) setResults(committed []group.Committed, failure protocol.Error) {
	for i, code := range c.codes {
		*code = int16(failure)
		if failure == protocol.None {
			*code = int16(committed[i].Err)
		}
	}
}

// commit commits the offsets of the partitions that exist. Without any, it skips the coordinator.
func (h *Groups) commit(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.OffsetCommitRequest)
	img := h.images.Image()
	resp := &kmsg.OffsetCommitResponse{Version: body.Version, Topics: make([]kmsg.OffsetCommitResponseTopic, len(body.Topics))}
	commit := offsetCommit{event: group.Commit{
		Group: body.Group, Member: body.MemberID, Instance: body.InstanceID, Generation: body.Generation,
		RetentionMs: body.RetentionTimeMillis, FromNine: body.Version >= 9,
	}}
	for i, t := range body.Topics {
		r := &resp.Topics[i]
		r.Topic, r.TopicID, r.Partitions = t.Topic, t.TopicID, make([]kmsg.OffsetCommitResponseTopicPartition, len(t.Partitions))
		topic, code := findTopic(img, body.Version >= commitByID, t.Topic, t.TopicID)
		commit.reserve(topic, len(t.Partitions))
		for j, p := range t.Partitions {
			r.Partitions[j].Partition, r.Partitions[j].ErrorCode = p.Partition, int16(code)
			commit.add(topic, p.Partition, p.Offset, p.LeaderEpoch, p.Metadata, &r.Partitions[j].ErrorCode)
		}
	}
	if len(commit.codes) == 0 {
		return server.Answer{Response: resp}
	}
	var event any = commit.event
	if wire.Mirror.In(&body.UnknownTags) {
		event = group.CopyOffsets{Commit: commit.event, Accepts: h.acceptsCopies}
	}
	return h.respondAfter(h.submit(img, body.Group, event), func(reply any, err error) kmsg.Response {
		committed, _ := reply.([]group.Committed)
		commit.setResults(committed, protocol.CodeOf(err))
		return resp
	})
}

// acceptsCopies reports whether a mirror may still copy offsets of a topic, and when it has created it.
func (h *Groups) acceptsCopies(id protocol.UUID) (startMs int64, ok bool) {
	img := h.images.Image()
	topic, ok := img.TopicByID(id)
	if !ok {
		return 0, false
	}
	t := mirrorstate.TopicOf(img, topic.Name)
	return t.StartMs, t.TakesRounds()
}

// groupFetch is one group of an OffsetFetch request.
type groupFetch struct {
	name   string
	all    bool
	sender *group.Sender
	topics []fetchedTopic
	code   protocol.Error
}

// fetchedTopic is a topic of the response. It has an ID from v10 on.
type fetchedTopic struct {
	name       string
	id         protocol.UUID
	code       protocol.Error // set for an unknown topic ID
	partitions []int32
	found      []group.FoundOffset // parallel to partitions, unless code is set
}

// fetch handles OffsetFetch, which has several groups from v8 on.
func (h *Groups) fetch(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.OffsetFetchRequest)
	img := h.images.Image()
	var groups []*groupFetch
	if body.Version < 8 {
		g := &groupFetch{name: body.Group, all: body.Topics == nil}
		for _, t := range body.Topics {
			g.topics = append(g.topics, fetchedTopic{name: t.Topic, partitions: t.Partitions})
		}
		groups = append(groups, g)
	}
	for _, requested := range body.Groups {
		g := &groupFetch{name: requested.Group, all: requested.Topics == nil}
		if requested.MemberID != nil {
			g.sender = &group.Sender{Member: *requested.MemberID, Epoch: requested.MemberEpoch}
		} else if requested.MemberEpoch >= 0 {
			g.sender = &group.Sender{Epoch: requested.MemberEpoch}
		}
		for _, t := range requested.Topics {
			g.topics = append(g.topics, fetchedTopic{name: t.Topic, id: t.TopicID, partitions: t.Partitions})
		}
		groups = append(groups, g)
	}
	// A repeated request for all offsets of a group shares the first one's result.
	var requested []*groupFetch
	var names []string
	whole := make(map[string]*groupFetch)
	for i, g := range groups {
		if first := whole[g.name]; g.all && first != nil {
			groups[i] = first
			continue
		}
		if g.all {
			whole[g.name] = g
		}
		requested, names = append(requested, g), append(names, g.name)
	}
	return h.each(names,
		func(i int) any { return requested[i].event(img, body) },
		func(i int, reply any, err error) {
			requested[i].code = protocol.CodeOf(err)
			if err == nil {
				requested[i].setOffsets(reply.([]group.FoundOffset), img, body.Version)
			}
		},
		func() kmsg.Response { return offsetFetchResponse(body.Version, groups) })
}

func (g *groupFetch) event(img *metadata.Image, req *kmsg.OffsetFetchRequest) group.Fetch {
	event := group.Fetch{Group: g.name, All: g.all, RequireStable: req.RequireStable, Sender: g.sender}
	for i := range g.topics {
		event.Partitions = append(event.Partitions, g.topics[i].resolve(img, req.Version)...)
	}
	return event
}

// resolve returns the partitions to look up. An unknown topic name may still have offsets, but an
// unknown ID has none.
func (t *fetchedTopic) resolve(img *metadata.Image, version int16) []group.TopicIDPartition {
	topic, code := findTopic(img, version >= fetchByID, t.name, t.id)
	name, id := t.name, protocol.ZeroUUID
	switch {
	case topic != nil:
		name, id = topic.Name, topic.ID
	case version >= fetchByID:
		t.code = code
		return nil
	}
	partitions := make([]group.TopicIDPartition, len(t.partitions))
	for i, p := range t.partitions {
		partitions[i] = group.TopicIDPartition{Topic: name, ID: id, Partition: p}
	}
	return partitions
}

// setOffsets distributes the coordinator's result over the topics. For a request of all offsets it
// creates the topics, and omits those that were recreated since the commit.
func (g *groupFetch) setOffsets(found []group.FoundOffset, img *metadata.Image, version int16) {
	if !g.all {
		for i := range g.topics {
			if t := &g.topics[i]; t.code == protocol.None {
				t.found, found = found[:len(t.partitions)], found[len(t.partitions):]
			}
		}
		return
	}
	for _, f := range found {
		topic, known := img.Topic(f.Topic)
		if (known && f.ID != protocol.ZeroUUID && f.ID != topic.ID) || (!known && version >= fetchByID) {
			continue
		}
		if n := len(g.topics); n == 0 || g.topics[n-1].name != f.Topic {
			t := fetchedTopic{name: f.Topic}
			if known {
				t.id = topic.ID
			}
			g.topics = append(g.topics, t)
		}
		t := &g.topics[len(g.topics)-1]
		t.partitions = append(t.partitions, f.Partition)
		t.found = append(t.found, f)
	}
}

// offsetFetchResponse builds the response. Up to v7 it has one group, and up to v1 no top-level
// error code.
func offsetFetchResponse(version int16, groups []*groupFetch) *kmsg.OffsetFetchResponse {
	resp := kmsg.NewPtrOffsetFetchResponse()
	resp.Version = version
	if version >= 8 {
		built := make(map[*groupFetch][]kmsg.OffsetFetchResponseGroupTopic)
		for _, g := range groups {
			r := kmsg.NewOffsetFetchResponseGroup()
			r.Group, r.ErrorCode = g.name, int16(g.code)
			if g.code == protocol.None && built[g] == nil {
				built[g] = g.response(version)
			}
			r.Topics = built[g]
			resp.Groups = append(resp.Groups, r)
		}
		return resp
	}
	g := groups[0]
	if g.code != protocol.None {
		resp.ErrorCode = int16(g.code)
		if version >= 2 {
			return resp
		}
		for i := range g.topics {
			g.topics[i].code = g.code
		}
	}
	for _, t := range g.response(version) {
		r := kmsg.NewOffsetFetchResponseTopic()
		r.Topic = t.Topic
		for _, p := range t.Partitions {
			r.Partitions = append(r.Partitions, kmsg.OffsetFetchResponseTopicPartition{
				Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: p.Metadata, ErrorCode: p.ErrorCode,
			})
		}
		resp.Topics = append(resp.Topics, r)
	}
	return resp
}

func (g *groupFetch) response(version int16) []kmsg.OffsetFetchResponseGroupTopic {
	var topics []kmsg.OffsetFetchResponseGroupTopic
	for i := range g.topics {
		t := &g.topics[i]
		r := kmsg.NewOffsetFetchResponseGroupTopic()
		r.Topic = t.name
		if version >= fetchByID {
			r.TopicID = t.id
		}
		for j, partition := range t.partitions {
			metadata := ""
			p := kmsg.NewOffsetFetchResponseGroupTopicPartition()
			p.Partition, p.ErrorCode, p.Metadata = partition, int16(t.code), &metadata
			p.Offset, p.LeaderEpoch = -1, -1
			if t.code == protocol.None {
				f := &t.found[j]
				p.Offset, p.LeaderEpoch, metadata = f.Offset, f.LeaderEpoch, f.Metadata
				if f.Unstable {
					p.ErrorCode = int16(protocol.ErrUnstableOffsetCommit)
				}
			}
			r.Partitions = append(r.Partitions, p)
		}
		topics = append(topics, r)
	}
	return topics
}

// deleteOffsets deletes the offsets of the partitions that exist. It always calls the coordinator,
// which may return an error for the group.
func (h *Groups) deleteOffsets(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.OffsetDeleteRequest)
	img := h.images.Image()
	resp := kmsg.NewPtrOffsetDeleteResponse()
	resp.Version = body.Version
	var topics []kmsg.OffsetDeleteResponseTopic // without repetitions
	index := make(map[string]int)
	event := group.DeleteOffsets{Group: body.Group}
	var requested [][2]int // for each of the event's partitions, its indexes in topics
	for _, t := range body.Topics {
		at, ok := index[t.Topic]
		if !ok {
			at = len(topics)
			index[t.Topic] = at
			topics = append(topics, kmsg.OffsetDeleteResponseTopic{Topic: t.Topic})
		}
		r := &topics[at]
		topic, _ := img.Topic(t.Topic)
		for _, p := range t.Partitions {
			out := kmsg.NewOffsetDeleteResponseTopicPartition()
			out.Partition, out.ErrorCode = p.Partition, int16(protocol.ErrUnknownTopicOrPartition)
			if topic != nil {
				if _, ok := topic.Partition(p.Partition); ok {
					event.Partitions = append(event.Partitions, protocol.TopicPartition{Topic: t.Topic, Partition: p.Partition})
					requested = append(requested, [2]int{at, len(r.Partitions)})
				}
			}
			r.Partitions = append(r.Partitions, out)
		}
	}
	return h.respondAfter(h.submit(img, body.Group, event), func(reply any, err error) kmsg.Response {
		if err != nil {
			resp.ErrorCode = int16(protocol.CodeOf(err))
			return resp
		}
		committed, _ := reply.([]group.Committed)
		for i, at := range requested {
			topics[at[0]].Partitions[at[1]].ErrorCode = int16(committed[i].Err)
		}
		resp.Topics = topics
		return resp
	})
}
