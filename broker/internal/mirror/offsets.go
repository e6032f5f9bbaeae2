package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// A round reads the source's committed offsets first, and then its end offsets. It writes the committed
// offsets once the last stable offsets here have reached those ends. So whatever an application had
// produced before it committed an offset is here, and a consumer that continues from it skips no input.

const (
	// rewriteInterval is how often unchanged offsets are written again, so that they do not expire.
	rewriteInterval = time.Hour
	// lastCommitByName is the last version of OffsetCommit without topic IDs.
	lastCommitByName = 9
)

// offsetCopier is the syncer's state for group offsets.
type offsetCopier struct {
	round *round // nil between two rounds
	// earlierEnds are those of the round before. A busy topic may never have those of the present one.
	earlierEnds map[protocol.TopicPartition]int64
	written     map[writtenOffset]bool
	rewriteAt   time.Time
	links       map[protocol.NodeID]*peer.Link
}

// writtenOffset is an offset with the local ID of its topic.
type writtenOffset struct {
	groupOffset
	topicID protocol.UUID
}

type round struct {
	beganMs int64
	// offsets are those that have changed, and ends the high watermarks that the source had afterwards.
	offsets []writtenOffset
	ends    map[protocol.TopicPartition]int64
	topics  []*metadata.Topic
	// err is why some offsets are missing.
	err error
}

func (c *offsetCopier) close() {
	for _, id := range slices.Sorted(maps.Keys(c.links)) {
		c.links[id].Close()
	}
}

func (s *syncer) link(id protocol.NodeID) *peer.Link {
	if s.copier.links == nil {
		s.copier.links = make(map[protocol.NodeID]*peer.Link)
	}
	if s.copier.links[id] == nil {
		s.copier.links[id] = &peer.Link{Broker: id, Dial: s.cfg.Dial}
	}
	return s.copier.links[id]
}

// isOpen reports whether a topic still takes the offsets of this mirror.
func (s *syncer) isOpen(state mirrorstate.Topic) bool {
	return state.Mirror == s.name && (state.State == mirrorstate.Mirroring || state.State == mirrorstate.Paused)
}

// beginRound reads from the source. It ends the round at once if there is nothing to do.
func (s *syncer) beginRound(ctx context.Context, d mirrorstate.Definition) {
	r, img := &round{beganMs: s.cfg.Now().UnixMilli()}, s.image.Load()
	states := make(map[string]mirrorstate.Topic)
	needsEnds := false
	for t, state := range mirrorstate.Topics(img) {
		if s.isOpen(state) {
			r.topics, states[t.Name], needsEnds = append(r.topics, t), state, needsEnds || !state.CaughtUp
		}
	}
	if s.source.seed == "" {
		return // the pass over the topics has reported why
	}
	if d.Groups != "" && len(states) > 0 {
		matches, _ := mirrorstate.Matcher(d.Groups) // the controller has checked it
		var all []groupOffset
		all, r.err = s.source.readGroupOffsets(ctx, matches)
		r.offsets = s.copier.changed(img, states, all)
	}
	if needsEnds || len(r.offsets) > 0 {
		var err error
		if r.ends, err = s.readRunningEnds(ctx, states); err != nil {
			s.note(ctx, &s.offsetsFailure, err)
			return
		}
	}
	s.copier.round = r
}

// changed returns the offsets that must be written, and forgets those that the source no longer has.
func (c *offsetCopier) changed(img *metadata.Image, states map[string]mirrorstate.Topic, all []groupOffset) (changed []writtenOffset) {
	if time.Now().After(c.rewriteAt) {
		c.written, c.rewriteAt = nil, time.Now().Add(rewriteInterval)
	}
	unchanged := make(map[writtenOffset]bool)
	for _, o := range all {
		state, ok := states[o.Topic]
		if !ok {
			continue
		}
		t, _ := img.Topic(o.Topic)
		// A paused topic is about to be promoted, so its offsets must not depend on what this broker remembers.
		if w := (writtenOffset{o, t.ID}); c.written[w] && state.State != mirrorstate.Paused {
			unchanged[w] = true
		} else {
			changed = append(changed, w)
		}
	}
	c.written = unchanged
	return changed
}

// readRunningEnds leaves out the topics that the source no longer has.
func (s *syncer) readRunningEnds(ctx context.Context, states map[string]mirrorstate.Topic) (map[protocol.TopicPartition]int64, error) {
	names := slices.Sorted(maps.Keys(states))
	c, err := s.source.describe(ctx, names)
	if err != nil {
		return nil, err
	}
	var topics []*kmsg.MetadataResponseTopic
	for _, name := range names {
		switch t, err := c.topic(name, states[name].SourceID); {
		case err == nil:
			topics = append(topics, t)
		case !errors.Is(err, errTopicGone):
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	ends, err := s.readEnds(ctx, c, topics)
	if err != nil {
		return nil, err
	}
	return ends, s.source.checkLeaders(ctx, topics)
}

// dropHopelessRound ends a round that waits for records which the source no longer has, because it has
// deleted their topic or has truncated its log. The next round reads the offsets again.
func (s *syncer) dropHopelessRound(ctx context.Context) {
	r, img := s.copier.round, s.image.Load()
	if r == nil {
		return
	}
	states := make(map[string]mirrorstate.Topic)
	for _, t := range r.topics {
		states[t.Name] = mirrorstate.TopicOf(img, t.Name)
	}
	ends, err := s.readRunningEnds(ctx, states)
	if err != nil {
		return // the round can still end without the source
	}
	for tp, end := range r.ends {
		if now, exists := ends[tp]; !exists || now < end {
			s.copier.round = nil
		}
	}
}

// continueRound writes the offsets if the partitions have got far enough.
func (s *syncer) continueRound(ctx context.Context) {
	r, img := s.copier.round, s.image.Load()
	var leaders map[protocol.TopicPartition]mirrorstate.Partition
	if len(r.ends) > 0 {
		leaders = s.askLeaders(ctx, img)
	}
	ends, earlierEnds := byTopic(r.ends), byTopic(s.copier.earlierEnds)
	ready := make(map[protocol.UUID]bool)
	var caughtUp []mirrorstate.TopicChange
	waiting := ""
	for _, t := range r.topics {
		state := mirrorstate.TopicOf(img, t.Name)
		if now, _ := img.Topic(t.Name); now == nil || now.ID != t.ID || !s.isOpen(state) {
			// A failover closes topics one by one, and this one may lack the output behind the others' offsets.
			s.copier.round = nil
			return
		}
		if ends[t.Name] == nil {
			continue
		}
		reason := whyBehind(img, t.Name, state, ends[t.Name], leaders)
		ready[t.ID] = reason == ""
		switch {
		case state.CaughtUp && reason != "" && waiting == "":
			waiting = reason
		case state.CaughtUp:
		case reason == "" || earlierEnds[t.Name] != nil && whyBehind(img, t.Name, state, earlierEnds[t.Name], leaders) == "":
			caughtUp = append(caughtUp, mirrorstate.TopicChange{ID: t.ID.String(), CaughtUp: true})
		}
	}
	failed := firstError{r.err}
	if _, exists := img.Topic(protocol.OffsetsTopic); !exists && waiting == "" && len(r.offsets) > 0 {
		waiting = s.createOffsetsTopic(ctx, r.offsets[0].group)
	}
	for changes := range slices.Chunk(caughtUp, mirrorstate.MaxChangeItems) {
		failed.add(s.change(ctx, changes...))
	}
	s.update(func(report *mirrorstate.SyncReport) {
		if report.Waiting == "" {
			s.waitingSince = time.Now()
		}
		report.Waiting = waiting
	})
	if waiting != "" {
		return
	}
	failed.add(s.writeOffsets(ctx, img, slices.DeleteFunc(r.offsets, func(o writtenOffset) bool {
		_, known := r.ends[o.TopicPartition]
		return !known || !ready[o.topicID] || mirrorstate.Stopped.Of(img, o.Topic, o.Partition) != ""
	})))
	s.copier.round, s.copier.earlierEnds = nil, r.ends
	s.note(ctx, &s.offsetsFailure, failed.err)
	if failed.err == nil {
		s.update(func(report *mirrorstate.SyncReport) { report.OffsetsMs = r.beganMs })
	}
}

// byTopic returns each topic's ends by partition.
func byTopic(ends map[protocol.TopicPartition]int64) map[string][]int64 {
	all := make(map[string][]int64)
	for tp := range ends {
		all[tp.Topic] = append(all[tp.Topic], 0)
	}
	for tp, end := range ends {
		all[tp.Topic][tp.Partition] = end
	}
	return all
}

// whyBehind names a partition of a topic that lacks stable records below its end, or returns "".
func whyBehind(img *metadata.Image, topic string, state mirrorstate.Topic, ends []int64, leaders map[protocol.TopicPartition]mirrorstate.Partition) string {
	if state.FailingOver {
		return fmt.Sprintf("the failover of %s has not ended", topic)
	}
	for index, end := range ends {
		tp := protocol.TopicPartition{Topic: topic, Partition: int32(index)}
		switch p, known := leaders[tp]; {
		case mirrorstate.Stopped.Of(img, topic, tp.Partition) != "":
		case !known:
			return fmt.Sprintf("%s has no leader here", tp)
		case p.LogEndOffset < end:
			return fmt.Sprintf("%s has been copied up to offset %d of %d", tp, p.LogEndOffset, end)
		case p.LastStableOffset < end && p.OpenTransactions > 0:
			return fmt.Sprintf("%s has an open transaction at offset %d, which must end on the source", tp, p.LastStableOffset)
		case p.LastStableOffset < end:
			return fmt.Sprintf("%s is not replicated beyond offset %d", tp, p.LastStableOffset)
		case !p.Checked && state.State == mirrorstate.Mirroring:
			return fmt.Sprintf("%s has not been compared with the source yet", tp)
		}
	}
	return ""
}

// askLeaders returns what the leaders of the mirror's partitions report. One that does not respond delays the round.
func (s *syncer) askLeaders(ctx context.Context, img *metadata.Image) map[protocol.TopicPartition]mirrorstate.Partition {
	leaders := make(map[protocol.TopicPartition]mirrorstate.Partition)
	for b := range img.Brokers() {
		var report mirrorstate.Report
		if b.ID == s.cfg.Node {
			report = s.Report(func(string) bool { return true })
		} else if !b.Fenced {
			report, _ = mirrorstate.AskReport(ctx, linkRequestor{s.link(b.ID)}) // its partitions count as having no leader
		}
		for _, m := range report.Mirrors {
			for _, t := range m.Members {
				local, _ := img.Topic(t.Name)
				if m.Name != s.name || local == nil || local.ID.String() != t.ID {
					continue
				}
				for _, p := range t.Partitions {
					if now, ok := local.Partition(p.Partition); ok && p.LeaderEpoch >= int32(now.LeaderEpoch) {
						leaders[protocol.TopicPartition{Topic: t.Name, Partition: p.Partition}] = p
					}
				}
			}
		}
	}
	return leaders
}

type linkRequestor struct{ link *peer.Link }

func (r linkRequestor) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return peer.Request[kmsg.Response](ctx, r.link, req)
}

// writeOffsets commits each group's offsets as copies. A group that fails does not delay the others.
func (s *syncer) writeOffsets(ctx context.Context, img *metadata.Image, offsets []writtenOffset) error {
	var failed firstError
	unreachable := make(map[protocol.NodeID]bool)
	for len(offsets) > 0 {
		group := offsets[0].group
		n := slices.IndexFunc(offsets, func(o writtenOffset) bool { return o.group != group })
		if n < 0 {
			n = len(offsets)
		}
		t, _ := img.Topic(protocol.OffsetsTopic) // the round has waited for it
		p, _ := t.Partition(coordinator.PartitionOf(group, t.NumPartitions()))
		if !unreachable[p.Leader] {
			err := s.commit(ctx, p.Leader, offsets[:n])
			if _, refused := errors.AsType[protocol.Error](err); err != nil {
				unreachable[p.Leader] = !refused
				failed.add(fmt.Errorf("write the offsets of the group %.250q: %w", group, err))
			}
		}
		offsets = offsets[n:]
	}
	return failed.err
}

// createOffsetsTopic has the topic for group offsets created, as a group's first request does. It says what the round waits for.
func (s *syncer) createOffsetsTopic(ctx context.Context, group string) string {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorKey, req.CoordinatorKeys = group, []string{group}
	if _, err := peer.Request[*kmsg.FindCoordinatorResponse](ctx, s.link(s.cfg.Node), req); err != nil {
		return fmt.Sprintf("%s cannot be created: %v", protocol.OffsetsTopic, err)
	}
	return protocol.OffsetsTopic + " does not exist yet"
}

func (s *syncer) commit(ctx context.Context, to protocol.NodeID, offsets []writtenOffset) error {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = offsets[0].group
	wire.Mirror.Set(&req.UnknownTags, nil)
	for _, o := range offsets {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != o.Topic {
			req.Topics = append(req.Topics, kmsg.OffsetCommitRequestTopic{Topic: o.Topic})
		}
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset, p.Metadata = o.Partition, o.offset, &o.metadata
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	resp, err := peer.Request[*kmsg.OffsetCommitResponse](ctx, s.link(to), upTo{req, lastCommitByName})
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if code := protocol.Error(p.ErrorCode); code != protocol.None {
				return code
			}
		}
	}
	for _, o := range offsets {
		s.copier.written[o] = true
	}
	return nil
}
