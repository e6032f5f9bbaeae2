package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/mirrorgroups"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// promotion takes the steps of admin.Promotion, whose client cannot use the simulated network.
// It repeats a step that fails, as an operator would repeat the command.
type promotion struct {
	*mirror
	*actor
	// leaders has the newest reports of the leaders that know the state of their topic.
	leaders map[protocol.TopicPartition]mirrorstate.Partition
	// refused is set from a conflict until its resolution.
	refused bool
}

// close runs the promotion or the failover.
func (m *mirror) close(a *actor) {
	// An actor must not sleep on a timer, which would stop the driver. Its requests ignore the context.
	ctx, cancel := context.WithCancel(a.w.done)
	cancel()
	p := &promotion{mirror: m, actor: a}
	for ; !a.ended && m.unpromoted(a) != ""; a.sleep(50*time.Millisecond, 200*time.Millisecond) {
		topics := p.refresh(ctx)
		change := mirrorstate.Change{Topics: new(""), KeepsWatching: true}
		if m.failsOver {
			change.TopicChanges = p.abandonCopy(ctx, topics[mirrorstate.Mirroring], topics[mirrorstate.Paused])
		} else {
			change.TopicChanges = p.finishCopy(ctx, topics[mirrorstate.Mirroring], topics[mirrorstate.Paused])
		}
		opened := p.moveTo(mirrorstate.Promoted, p.settled(topics[mirrorstate.Closing]))
		change.TopicChanges = append(change.TopicChanges, opened...)
		m.send(a, change)
	}
}

// refresh reads the brokers' reports, and returns the topics by state.
func (p *promotion) refresh(ctx context.Context) map[mirrorstate.State][]*metadata.Topic {
	var members []mirrorstate.TopicReport
	for _, id := range p.target.cluster(p.actor).Brokers {
		// Without a report, the broker's partitions are not settled.
		report, _ := mirrorstate.AskReport(ctx, requestor{p.actor, p.target.node(protocol.NodeID(id))})
		for _, reported := range report.Mirrors {
			members = append(members, reported.Members...)
			if p.leaders == nil && reported.Sync != nil { // rounds after the pause leave topics out
				p.offsetsMs = max(p.offsetsMs, reported.Sync.OffsetsMs)
			}
		}
	}
	img := p.target.check.newestImage()
	p.leaders = map[protocol.TopicPartition]mirrorstate.Partition{}
	for _, member := range members {
		for _, led := range member.Partitions {
			tp := protocol.TopicPartition{Topic: member.Name, Partition: led.Partition}
			now, exists := img.Partition(tp)
			if exists && led.LeaderEpoch == int32(now.LeaderEpoch) && member.State == mirrorstate.TopicOf(img, tp.Topic).State {
				p.leaders[tp] = led
			}
		}
	}
	topics := map[mirrorstate.State][]*metadata.Topic{}
	for t, state := range mirrorstate.Topics(img) {
		topics[state.State] = append(topics[state.State], t)
	}
	return topics
}

// settled returns the topics whose leaders have all done what the state asks for.
func (p *promotion) settled(topics []*metadata.Topic) []*metadata.Topic {
	return slices.DeleteFunc(slices.Clone(topics), func(t *metadata.Topic) bool {
		return slices.ContainsFunc(partitionsOf(t), func(tp protocol.TopicPartition) bool { return !p.leaders[tp].Settled })
	})
}

func (p *promotion) logStart(tp protocol.TopicPartition) int64 { return p.leaders[tp].LogStartOffset }

func (p *promotion) moveTo(state mirrorstate.State, topics []*metadata.Topic) (changes []mirrorstate.TopicChange) {
	for _, t := range topics {
		change := mirrorstate.TopicChange{ID: t.ID.String(), State: state}
		switch state {
		case mirrorstate.Paused:
			change.FailingOver, change.Promoting, change.CaughtUp = p.failsOver, !p.failsOver, !p.failsOver
		case mirrorstate.Closing:
			for _, tp := range partitionsOf(t) {
				change.Notes = append(change.Notes, endNote(p.leaders[tp]))
			}
		}
		changes = append(changes, change)
	}
	return changes
}

func endNote(led mirrorstate.Partition) mirrorstate.NoteChange {
	note := mirrorstate.NoteChange{Note: mirrorstate.End, Partition: led.Partition, Text: fmt.Sprint(led.LogEndOffset)}
	if led.OpenTransactions > 0 {
		note.StableEnd = &led.LastStableOffset
	}
	return note
}

// abandonCopy is one step of a failover, which closes each topic as soon as its leaders allow.
// The command would only warn of an unavailable coordinator, and the checks would not apply then.
func (p *promotion) abandonCopy(ctx context.Context, mirroring, paused []*metadata.Topic) []mirrorstate.TopicChange {
	changes, ready := p.moveTo(mirrorstate.Paused, mirroring), p.settled(paused)
	if len(ready) == 0 {
		return changes
	}
	logs := make(mirrorgroups.Logs)
	for _, t := range ready {
		for _, tp := range partitionsOf(t) {
			logs[t.Name] = append(logs[t.Name], mirrorgroups.Log{Start: p.logStart(tp), End: p.leaders[tp].LogEndOffset})
		}
	}
	err := mirrorgroups.FailOver(ctx, p.target.cluster(p.actor), topicIDs(ready), logs)
	if !p.succeeded("secure the groups", err) {
		return changes
	}
	return append(changes, p.moveTo(mirrorstate.Closing, ready)...)
}

// finishCopy is one step of a promotion, which closes all topics at once. The target has all records already.
func (p *promotion) finishCopy(ctx context.Context, mirroring, paused []*metadata.Topic) []mirrorstate.TopicChange {
	if p.refused && len(paused) == 0 {
		p.refused = !p.succeeded("resolve the conflict", p.resolve(ctx, topicIDs(mirroring)))
	}
	switch {
	case p.refused:
		return p.moveTo(mirrorstate.Mirroring, paused)
	case len(mirroring) > 0:
		return p.moveTo(mirrorstate.Paused, mirroring)
	case len(paused) == 0 || len(p.settled(paused)) < len(paused):
		return nil
	}
	ids, cluster := topicIDs(paused), p.target.cluster(p.actor)
	source := mirrorgroups.ReadSource(ctx, p.source.cluster(p.actor), mirrorgroups.Selection{
		Group: anyName,
		Topic: func(name string) bool { return ids[name] != "" },
		Known: mirrorgroups.ReadLocal(ctx, cluster, ids).Positions,
	})
	if !p.succeeded("read the source's groups", source.Err) {
		return nil
	}
	conflicts, err := mirrorgroups.Finish(ctx, cluster, ids, source)
	for _, conflict := range conflicts {
		if conflict.Key != p.tried.Key {
			p.target.failf("a group has only used the source, but %s", conflict.ConflictText(mirrorName))
		}
	}
	if len(conflicts) > 0 {
		p.refused = true
		p.target.check.mirrored[refusedPromotions]++
		return p.moveTo(mirrorstate.Mirroring, paused)
	}
	if !p.succeeded("write the final positions", err) {
		return nil
	}
	return p.moveTo(mirrorstate.Closing, paused)
}

// resolve takes the trial back, as admin.Resolution does.
func (p *promotion) resolve(ctx context.Context, ids mirrorgroups.TopicIDs) error {
	cluster := p.target.cluster(p.actor)
	here := mirrorgroups.ReadLocal(ctx, cluster, ids)
	if own := here.Positions[p.tried.Key]; own.IsOwn() {
		return here.Write(ctx, cluster, []mirrorgroups.Change{own.Resolve(false, p.logStart)})
	}
	return here.Err
}

// succeeded traces the result of a step.
func (p *promotion) succeeded(step string, err error) bool {
	if !p.ended {
		p.target.tracef("%s: %v", step, err)
	}
	return err == nil
}

func anyName(string) bool { return true }

func topicIDs(topics []*metadata.Topic) mirrorgroups.TopicIDs {
	ids := mirrorgroups.TopicIDs{}
	for _, t := range topics {
		ids[t.Name] = t.ID.String()
	}
	return ids
}

// cluster gives an actor access to the unfenced brokers. An actor cannot send concurrent requests,
// but ReadSource sends those only to old versions of Kafka.
func (w *world) cluster(a *actor) mirrorgroups.Cluster {
	c := mirrorgroups.Cluster{With: func(_ context.Context, broker int32, use func(kmsg.Requestor) error) error {
		return use(requestor{a, w.node(protocol.NodeID(broker))})
	}}
	for b := range w.check.newestImage().Brokers() {
		if !b.Fenced {
			c.Brokers = append(c.Brokers, int32(b.ID))
		}
	}
	return c
}

// unpromoted says what the promotion still has to do.
func (m *mirror) unpromoted(*actor) string {
	img := m.target.check.newestImage()
	if d, _ := mirrorstate.Find(img, mirrorName); d.Topics != "" {
		return "the mirror still looks for new topics"
	}
	for t, state := range mirrorstate.Topics(img) {
		if state.State != mirrorstate.Promoted {
			return fmt.Sprintf("%s is still %s", t.Name, state.State)
		}
	}
	return ""
}
