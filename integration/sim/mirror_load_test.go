package sim

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/mirrorgroups"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/protocol"
)

// inputTopic has the configs of a safe topic. Each partition has one application, which deletes the records
// below its committed position, as Kafka Streams does in a repartition topic.
const inputTopic, inputPartitions = "input", 3

// lastOffsetsByName is the last version of OffsetCommit and OffsetFetch without topic IDs.
const lastOffsetsByName = 9

// application is a group that reads one partition of the source. Its output is all that the
// source's safe topics have when it commits.
type application struct {
	mirrorgroups.Key
	// commits are those that were sent to the source, with rising offsets. The first stands for offset 0.
	commits []inputCommit
	// acked is the highest offset that the source has acknowledged.
	acked int64
	// visibleAt is when the source first acknowledged a commit after the first copy of the topic.
	visibleAt time.Time
	// checkedStart is the target's log start offset when checkInputs last checked it.
	checkedStart int64
	trial        *trial // nil if the application stays on the source
}

// inputCommit is a position, with the end offsets of the output that was written before it.
type inputCommit struct {
	offset int64
	output map[protocol.TopicPartition]int64
}

// trial is a commit on the target by an instance whose output is discarded.
type trial struct {
	due time.Time
	// offset is ahead of the source's position. It is 0 before the trial.
	offset int64
	// mayBeLate is set once a request has got no response, because it can still arrive.
	mayBeLate bool
	// returnedAt is when the source acknowledged the next commit.
	returnedAt time.Time
}

func (app *application) sent() int64 { return app.commits[len(app.commits)-1].offset }

func (app *application) triedAt(offset int64) bool {
	return app.trial != nil && offset > 0 && app.trial.offset == offset
}

func (m *mirror) startApplications() {
	w := m.source
	start := func(key mirrorgroups.Key) *application {
		app := &application{Key: key, commits: []inputCommit{{}}}
		m.applications = append(m.applications, app)
		w.act(func(a *actor) { m.runApplication(a, app) })
		return app
	}
	m.progress = start(mirrorgroups.Key{Group: "progress", Topic: "safe1"})
	start(mirrorgroups.Key{Group: "streams", Topic: inputTopic, Partition: 0})
	start(mirrorgroups.Key{Group: "workers", Topic: inputTopic, Partition: 1, Share: true})
	m.tried = start(mirrorgroups.Key{Group: "tried", Topic: inputTopic, Partition: 2, Share: w.rng.IntN(3) == 0})
	m.tried.trial = &trial{due: time.Now().Add(w.between(0, w.mix.during/2))}
}

func (m *mirror) runApplication(a *actor, app *application) {
	w, tp := m.source, app.TopicPartition()
	for ; !a.ended && !w.load.stopped; a.sleep(200*time.Millisecond, time.Second) {
		img := w.check.newestImage()
		if p, exists := img.Partition(tp); exists && tp.Topic == inputTopic {
			topic, _ := img.Topic(tp.Topic)
			w.load.produceTo(target{topic, p})
		}
		_, highWatermark := w.leaderLog(tp)
		backlog := highWatermark - app.sent()
		switch t := app.trial; {
		case t != nil && t.offset == 0 && time.Now().After(t.due):
			m.maybeTry(a, app)
		case backlog <= 0:
		case t != nil && !t.returnedAt.IsZero() && w.rng.IntN(4) > 0: // the trial stays ahead for a while
		case t != nil:
			m.advance(a, app, app.sent()+1)
		default:
			m.advance(a, app, app.sent()+1+w.rng.Int64N(backlog))
		}
		if tp.Topic == inputTopic && !w.load.stopped {
			m.trim(app)
		}
	}
}

// advance commits an offset on the source, and reports whether that was acknowledged.
func (m *mirror) advance(a *actor, app *application, offset int64) bool {
	w, here := m.source, m.target.check.newestImage()
	output := map[protocol.TopicPartition]int64{}
	for t, state := range mirrorstate.Topics(here) {
		if original, _ := w.check.newestImage().Topic(t.Name); safe(t.Name) && (state.CaughtUp || t.Name == app.Topic) {
			for _, tp := range partitionsOf(original) {
				output[tp] = w.check.committedEnd(key{original.ID, tp.Partition})
			}
		}
	}
	app.commits = append(app.commits, inputCommit{offset, output})
	// Equal offsets on both clusters are no conflict, so the mirror would take the trial for a move.
	if app.triedAt(offset) || w.setPosition(a, app.Key, offset) != protocol.None {
		return false
	}
	app.acked = offset
	if app.visibleAt.IsZero() && mirrorstate.TopicOf(here, app.Topic).CaughtUp {
		app.visibleAt = time.Now()
	}
	if t := app.trial; t != nil && t.offset > 0 && t.returnedAt.IsZero() {
		t.returnedAt = time.Now()
	}
	return true
}

// commitLast has the applications finish their input just before a promotion, so that no round may have copied that.
func (m *mirror) commitLast(a *actor) (wrong string) {
	for _, app := range m.applications {
		log, end := m.source.leaderLog(app.TopicPartition())
		if app.triedAt(end) {
			end--
		}
		if log == nil || !m.advance(a, app, end) {
			return fmt.Sprintf("the source refuses the last commit of %s", app.Group)
		}
	}
	return ""
}

// maybeTry makes the trial commit once the target has enough records that the application has not read.
func (m *mirror) maybeTry(a *actor, app *application) {
	const lead = 5
	copied, t := m.scanned[app.TopicPartition()], app.trial
	if copied < app.sent()+lead {
		return
	}
	for ; !a.ended && !m.closing && !m.source.load.stopped; a.sleep(100*time.Millisecond, 500*time.Millisecond) {
		t.offset = copied
		code := m.target.setPosition(a, app.Key, t.offset)
		if code == protocol.None {
			return
		}
		t.mayBeLate = t.mayBeLate || code == protocol.ErrRequestTimedOut
	}
}

// setPosition commits an offset, or sets the start offset of a share group.
func (w *world) setPosition(a *actor, k mirrorgroups.Key, offset int64) protocol.Error {
	coordinator, _ := w.leaderOf(protocol.OffsetsTopic, 0)
	if coordinator == nil {
		return protocol.ErrCoordinatorNotAvailable
	}
	code := protocol.ErrRequestTimedOut
	switch resp := a.call(coordinator, positionRequest(k, offset)).(type) {
	case *kmsg.OffsetCommitResponse:
		code = protocol.Error(resp.Topics[0].Partitions[0].ErrorCode)
	case *kmsg.AlterShareGroupOffsetsResponse:
		code = protocol.Error(resp.ErrorCode)
		if code == protocol.None {
			code = protocol.Error(resp.Topics[0].Partitions[0].ErrorCode)
		}
	}
	if !a.ended {
		w.tracef("%s commits offset %d of %s: %v", k.Group, offset, k.TopicPartition(), code)
	}
	return code
}

func positionRequest(k mirrorgroups.Key, offset int64) kmsg.Request {
	if k.Share {
		return &kmsg.AlterShareGroupOffsetsRequest{GroupID: string(k.Group), Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
			Topic:      k.Topic,
			Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: k.Partition, StartOffset: offset}},
		}}}
	}
	return upTo{&kmsg.OffsetCommitRequest{Group: string(k.Group), Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
		Topic:      k.Topic,
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: k.Partition, Offset: offset, LeaderEpoch: -1}},
	}}}, lastOffsetsByName}
}

// trim deletes the input that an application has processed. It spares the records that the target lacks during
// the first copy, because that begins at the source's log start without reporting a gap.
func (m *mirror) trim(app *application) {
	tp, offset := app.TopicPartition(), app.acked
	if !m.makesGaps || app.visibleAt.IsZero() || m.scanned[tp] == 0 {
		offset = min(offset, m.scanned[tp])
	}
	if leader, _ := m.source.leaderOf(tp.Topic, tp.Partition); leader != nil && offset > m.deletable[tp] {
		m.deleteBelow(leader, tp, offset)
	}
}

// longTransaction is several sync intervals of the mirror.
const longTransaction = 6 * time.Second

// startOverlaps starts two producers whose long transactions overlap in one partition of the ledger.
// Its last stable offset thus never reaches a recent high watermark.
func (m *mirror) startOverlaps() {
	w := m.source
	for i := range 2 {
		p := &txnProducer{
			id:         fmt.Sprintf("long%d", i),
			version:    2,
			timeout:    2 * longTransaction,
			continues:  func() bool { return m.overlaps },
			producerID: -1,
			epoch:      -1,
		}
		w.load.ledger.producers = append(w.load.ledger.producers, p)
		w.act(func(a *actor) {
			p.actor = a
			p.run(func() bool { return m.transactLong(p, time.Duration(i)*longTransaction/2) })
		})
	}
}

// transactLong commits at a fixed phase of the clock, so that the two producers alternate again after a fault.
func (m *mirror) transactLong(p *txnProducer, phase time.Duration) bool {
	t := p.begin()
	if !p.write(t, 0) {
		return false
	}
	rest := longTransaction - (time.Since(p.w.began)+phase)%longTransaction
	wasCaughtUp := m.ledgerHasCaughtUp()
	p.sleep(rest, rest+time.Millisecond)
	if !wasCaughtUp && m.ledgerHasCaughtUp() && !m.closing {
		m.target.check.mirrored[overlappedFirstCopies] = 1
	}
	return p.end(t, true)
}

func (m *mirror) ledgerHasCaughtUp() bool {
	return mirrorstate.TopicOf(m.target.check.newestImage(), ledgerTopic).CaughtUp
}

// mayLackMarker reports whether the copy of the ledger may keep a transaction open. The first copy, the
// groups' positions and the log starts of the input all wait for that transaction.
func (m *mirror) mayLackMarker() bool {
	for partition := range int32(ledgerPartitions) {
		if mirrorstate.Unverified.Of(m.target.check.newestImage(), ledgerTopic, partition) != "" {
			return true
		}
	}
	return false
}

// lacksMarker reports whether the unverified copy of a source without open transactions has one.
func (m *mirror) lacksMarker() bool {
	for partition := range int32(ledgerPartitions) {
		log, _ := m.target.leaderLog(protocol.TopicPartition{Topic: ledgerTopic, Partition: partition})
		if log != nil && log.LastStableOffset(log.LEO()) < log.LEO() {
			return m.mayLackMarker()
		}
	}
	return false
}

// endOverlaps requires the first copy to end in the healed clusters, while the transactions still overlap.
func (m *mirror) endOverlaps() {
	isDone := func() bool { return !m.overlaps || m.closing || m.ledgerHasCaughtUp() || m.mayLackMarker() }
	m.target.drive(2*settlingLimit, isDone)
	if !isDone() {
		m.target.failf("the first copy of %s does not end while transactions overlap", ledgerTopic)
	}
	m.overlaps = false
}
