package mirror

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/request/calls"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol/server"
)

// Handlers serve the report, and the steps in which log starts rise.
func (s *Service) Handlers() []calls.Handler {
	return []calls.Handler{calls.Handle(mirrorstate.ReportCall, s.serveReport), calls.HandleLater(logStartsCall, s.serveLogStarts)}
}

// serveReport shows another broker all topics, because it copies their groups' offsets.
func (s *Service) serveReport(_ context.Context, req *server.Request, _ wire.Empty) (mirrorstate.Report, error) {
	if calls.IsFromNode(req) {
		return s.report(seesAll), nil
	}
	return s.report(calls.SubjectFilter(req)), nil
}

// report describes the mirrors, without the topics and groups that may not be described.
func (s *Service) report(mayDescribe subjectFilter) mirrorstate.Report {
	img := s.image.Load()
	report := mirrorstate.Report{Broker: int32(s.cfg.Node), Offset: -1, NowMs: s.cfg.Now().UnixMilli()}
	if img == nil {
		return report
	}
	report.Offset = img.Offset()
	for _, d := range mirrorstate.All(img) {
		report.Mirrors = append(report.Mirrors, s.describe(img, d, mayDescribe))
	}
	return report
}

// running returns the work for a mirror, or nil if it has yet to start.
func (s *Service) running(name string) *mirror {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mirrors[name]
}

func (s *Service) describe(img *metadata.Image, d mirrorstate.Definition, mayDescribe subjectFilter) mirrorstate.MirrorReport {
	report, m := mirrorstate.MirrorReport{Definition: d}, s.running(d.Name)
	for t, state := range mirrorstate.Topics(img) {
		if state.Mirror != d.Name {
			continue
		}
		if !mayDescribe(t.Name, "") {
			report.HiddenTopics++
			continue
		}
		topic := mirrorstate.TopicReport{Topic: state, Name: t.Name, ID: t.ID.String(), NumPartitions: t.NumPartitions(), Notes: notesOf(img, t.Name)}
		for _, l := range s.led(t) {
			if p := m.partitionOf(l); p != nil {
				topic.Partitions = p.appendReport(topic.Partitions, state.State)
			}
		}
		report.Members = append(report.Members, topic)
	}
	promoted, recopied := mirrorstate.RecordedTopics(img, d.Name)
	report.Deleted = mayDescribe.names(slices.DeleteFunc(promoted, func(name string) bool { return mirrorstate.IsMirrored(img, name) }))
	report.Recopies, report.KnownProblems = mayDescribe.names(recopied), mayDescribe.texts(mirrorstate.KnownProblems(img, d.Name))
	if m == nil {
		return report
	}
	report.BytesPerSecond, report.Error = int64(m.rate.BytesPerSecond()), textOf(m.sourceFailure().Err)
	if s.syncs(img) {
		report.Sync = m.syncer.status().report(mayDescribe)
	}
	return report
}

// maxListed limits each list of a SyncReport.
const maxListed = 100

func (f findings) report(mayDescribe subjectFilter) *mirrorstate.SyncReport {
	omitted := 0
	cut := func(list []string) []string {
		omitted += max(len(list)-maxListed, 0)
		return list[:min(len(list), maxListed)]
	}
	r := &mirrorstate.SyncReport{
		TopicsMs:   f.topicsMs,
		OffsetsMs:  f.offsetsMs,
		Conflicts:  cut(mayDescribe.names(f.conflicts)),
		LateWrites: cut(mayDescribe.texts(f.lateWrites)),
		Waiting:    mayDescribe.text(f.waiting),
	}
	var problems []string
	for _, err := range []error{f.topicsFailure.Err, f.offsetsError()} {
		if err != nil {
			problems = append(problems, mayDescribe.text(problemOf(err)))
		}
	}
	if f.waitsTooLong() {
		problems = append(problems, f.waitingText(r.Waiting))
	}
	for _, found := range [][]mirrorstate.Problem{f.uncreated, f.refusals, f.groupConflicts, f.uncopiedGroups, f.stalledCopies} {
		// The failure of a pass is one of the topics' problems.
		texts := slices.DeleteFunc(mayDescribe.texts(found), func(text string) bool { return text == textOf(f.topicsFailure.Err) })
		problems = append(problems, cut(texts)...)
	}
	if omitted > 0 {
		problems = append(problems, fmt.Sprintf("%d more problem(s) are not listed; run klamm mirror compare", omitted))
	}
	if len(problems) > 0 {
		r.Error, r.Problems = problems[0], problems[1:]
	}
	return r
}

// subjectFilter is a calls.SubjectFilter.
type subjectFilter func(topic, group string) bool

func seesAll(_, _ string) bool { return true }

func (mayDescribe subjectFilter) names(topics []string) []string {
	return slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return !mayDescribe(topic, "") })
}

// texts leaves out the problems of hidden topics and groups.
func (mayDescribe subjectFilter) texts(problems []mirrorstate.Problem) (texts []string) {
	for _, p := range problems {
		if mayDescribe(p.Topic, p.Group) {
			texts = append(texts, p.Text)
		}
	}
	return texts
}

// text is for a problem that also affects the other topics, so it hides only the details.
func (mayDescribe subjectFilter) text(p mirrorstate.Problem) string {
	if !mayDescribe(p.Topic, p.Group) {
		return "a topic that the principal may not describe delays the mirror"
	}
	return p.Text
}

func textOf(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// sourceFailure returns why this broker cannot use the source. A wrong file counts even while no partition needs it.
func (m *mirror) sourceFailure() failure.Streak {
	if _, err := m.cfg.Open(m.name); err != nil {
		return failure.Streak{Err: err}
	}
	m.router.mu.Lock()
	defer m.router.mu.Unlock()
	for _, p := range m.router.partitions {
		if p.isRunning() && p.lastError() != nil {
			return m.router.failure
		}
	}
	return failure.Streak{}
}

func notesOf(img *metadata.Image, topic string) (notes []mirrorstate.NoteChange) {
	for key, text := range img.Configs(metadata.Resource{Type: metadata.ResourceTopic, Name: topic}) {
		name, isOwn := strings.CutPrefix(key, mirrorstate.KeyPrefix)
		note, number, _ := strings.Cut(name, ".")
		if partition, err := strconv.ParseInt(number, 10, 32); isOwn && err == nil {
			notes = append(notes, mirrorstate.NoteChange{Note: mirrorstate.Note(note), Partition: int32(partition), Text: text})
		}
	}
	return notes
}

// partitionOf returns nil until the router knows of a leadership. m may be nil.
func (m *mirror) partitionOf(l leadership) *partition {
	if m == nil {
		return nil
	}
	m.router.mu.Lock()
	defer m.router.mu.Unlock()
	if p := m.router.partitions[l.replica]; p != nil && p.leadership == l {
		return p
	}
	return nil
}

// appendReport adds nothing unless the replica leads.
func (p *partition) appendReport(all []mirrorstate.Partition, state mirrorstate.State) []mirrorstate.Partition {
	p.mu.Lock()
	defer p.mu.Unlock()
	st, ok := p.state()
	if !ok {
		return all
	}
	r := mirrorstate.Partition{
		Partition: p.tp.Partition, LeaderEpoch: int32(p.epoch), LogStartOffset: st.Log.LogStartOffset(), LogEndOffset: st.Log.LEO(),
		LastStableOffset: st.Log.LastStableOffset(st.HighWatermark), OpenTransactions: len(st.Log.OpenTransactions()),
		Checked: p.checked, SourceEnd: p.sourceEnd, BehindMs: -1, Error: textOf(p.failure.Err),
	}
	if caughtUpMs := p.caughtUpMsLocked(); caughtUpMs > 0 {
		r.BehindMs = max(p.cfg.Now().UnixMilli()-caughtUpMs, 0)
	}
	switch state {
	case mirrorstate.Paused:
		r.Settled = !p.running && p.replica.FullyReplicated(p.epoch)
	case mirrorstate.Closing:
		r.Settled = !p.running && r.OpenTransactions == 0 && p.replica.FullyReplicated(p.epoch)
	case mirrorstate.Promoted:
		r.Settled = true
	}
	return append(all, r)
}

// TopicLag is what the partitions of a topic that this broker leads have yet to copy.
type TopicLag struct {
	Mirror, Topic string
	// Records leaves out the Unknown partitions.
	Records int64
	Unknown int
	// Behind is the longest time since one had all records, or since this broker began to copy it.
	Behind time.Duration
}

// Stats are the figures of a mirror on this broker.
type Stats struct {
	Mirror      string
	CopiedBytes int64
	Topics      []TopicLag
	// OffsetsAge is that of the last complete round of group offsets, or -1 if this broker knows of none.
	OffsetsAge time.Duration
}

// Stats makes no request.
func (s *Service) Stats() (all []Stats) {
	img, now := s.image.Load(), s.cfg.Now()
	if img == nil {
		return nil
	}
	for _, d := range mirrorstate.All(img) {
		m := s.running(d.Name)
		if m == nil {
			continue
		}
		stats := Stats{Mirror: d.Name, CopiedBytes: m.copiedBytes.Load(), OffsetsAge: -1}
		if f := m.syncer.status(); s.syncs(img) && f.offsetsMs > 0 {
			stats.OffsetsAge = now.Sub(time.UnixMilli(f.offsetsMs))
		}
		for t, state := range mirrorstate.Topics(img) {
			if led := s.led(t); state.Mirror == d.Name && state.State.IsReadOnly() && !state.SourceDeleted && len(led) > 0 {
				stats.Topics = append(stats.Topics, m.lagOf(t.Name, led, now))
			}
		}
		all = append(all, stats)
	}
	return all
}

func (m *mirror) lagOf(topic string, led []leadership, now time.Time) TopicLag {
	lag := TopicLag{Mirror: m.name, Topic: topic}
	for _, l := range led {
		p := m.partitionOf(l)
		if p == nil {
			lag.Unknown++
			continue
		}
		p.mu.Lock()
		if p.checked {
			lag.Records += max(p.sourceEnd-p.leo, 0)
		} else {
			lag.Unknown++
		}
		lag.Behind = max(lag.Behind, now.Sub(time.UnixMilli(cmp.Or(p.caughtUpMsLocked(), p.startedMs))))
		p.mu.Unlock()
	}
	return lag
}
