package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/ask"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/protocol"
)

// Mirror is the status of a mirror, which copies topics and group offsets from another cluster,
// its source. Unknown numbers are -1. The texts may come from the source.
type Mirror struct {
	Name            string `json:"name"`
	SourceClusterID string `json:"sourceClusterId"`
	TopicPattern    string `json:"topicPattern"`
	GroupPattern    string `json:"groupPattern"`
	Paused          bool   `json:"paused"`
	// TopicConfigs override the source's values in all topics.
	TopicConfigs map[string]string `json:"topicConfigs,omitempty"`
	// Topics are sorted by name. HiddenTopics counts those that the principal may not describe.
	Topics         []*MirrorTopic `json:"topics"`
	HiddenTopics   int            `json:"hiddenTopics"`
	BytesPerSecond int64          `json:"bytesPerSecond"`
	// FirstCopy is set while a topic has not caught up yet.
	FirstCopy *MirrorProgress `json:"firstCopy,omitempty"`
	// OffsetsAgeMs is the age of the copied group offsets, and Waiting says what delays newer ones.
	OffsetsAgeMs int64  `json:"offsetsAgeMs"`
	Waiting      string `json:"waiting,omitempty"`
	// Conflicts are topics that match the pattern, but whose names other topics have here.
	Conflicts []string `json:"conflicts"`
	// LateWrites name the records and topics that only the source has after a promotion.
	LateWrites []string `json:"lateWrites"`
	// Problems are those of the whole mirror. Each topic has its own.
	Problems []string `json:"problems"`
	// LastKnownProblems are those that the mirror found when it last saw its source. They outlast an outage of either cluster.
	LastKnownProblems []string `json:"lastKnownProblems"`

	definition mirrorstate.Definition
	// deleted are the topics that were promoted and then deleted here, and recopies those whose new copy has not begun.
	deleted, recopies []string

	offset int64 // of the newest metadata that a broker has reported
	// reporters counts the brokers that know the mirror, and brokerErrors are theirs.
	reporters    int
	brokerErrors []string
	sync         *mirrorSync
}

// mirrorSync is the report of the broker that copies the group offsets.
type mirrorSync struct {
	mirrorstate.SyncReport
	broker        int32
	offset, nowMs int64
}

// MirrorProgress describes the topics that are in their first copy.
type MirrorProgress struct {
	Topics int `json:"topics"`
	// Copied and Total count offsets.
	Copied int64 `json:"copied"`
	Total  int64 `json:"total"`
	// LeftMs is an estimate of the remaining time.
	LeftMs int64 `json:"leftMs"`
}

// MirrorTopic is a topic of a mirror.
type MirrorTopic struct {
	Name string `json:"name"`
	// State is mirroring, paused, closing or promoted.
	State string `json:"state"`
	// CaughtUp is set once the first copy has ended. The topic's group offsets are copied from then on.
	CaughtUp bool `json:"caughtUp"`
	// SourceDeleted is set if the source has deleted the topic. The copy is kept, has no lag, and is no problem.
	SourceDeleted bool `json:"sourceDeleted,omitempty"`
	// Lag is the sum of the partitions' lags, and BehindMs their maximum. Both are unknown if one partition's is.
	Lag        int64             `json:"lag"`
	BehindMs   int64             `json:"behindMs"`
	Partitions []MirrorPartition `json:"partitions"`
	Problems   []string          `json:"problems"`

	id, sourceID string
	ageMs        int64
	// staysDeleted is set if the topic has the record of mirrorstate.PromotedKey.
	staysDeleted bool
}

// MirrorPartition is a partition of a mirror.
type MirrorPartition struct {
	Partition      int32 `json:"partition"`
	Leader         int32 `json:"leader"`
	LogStartOffset int64 `json:"logStartOffset"`
	LogEndOffset   int64 `json:"logEndOffset"`
	// Lag counts the source's offsets that are not copied yet. It is known only while the leader fetches.
	// LastKnownLag is the lag when the leader last saw the source.
	Lag          int64 `json:"lag"`
	LastKnownLag int64 `json:"lastKnownLag"`
	// BehindMs is the time since the partition last had all of the source's records.
	BehindMs         int64 `json:"behindMs"`
	OpenTransactions int   `json:"openTransactions"`
	// Error says why the partition makes no progress.
	Error string `json:"error,omitempty"`
	// Stopped says why it can never continue, Unverified where it may have missed a tombstone or a
	// transaction marker, and Skipped which offsets the source had deleted before they were copied.
	Stopped    string `json:"stopped,omitempty"`
	Unverified string `json:"unverified,omitempty"`
	Skipped    string `json:"skipped,omitempty"`
	// CopyEnd is the offset at which a promotion has ended the copy.
	CopyEnd int64 `json:"copyEnd"`

	// These are from the leader's report. The state is empty without one.
	epoch            int32
	state            mirrorstate.State
	offset           int64
	settled          bool
	lastStableOffset int64

	// sharedUntil is mirrorstate.SharedUntil.
	sharedUntil int64
}

// IsHealthy reports whether nothing needs an operator.
func (m *Mirror) IsHealthy() bool {
	return len(m.Problems) == 0 && !slices.ContainsFunc(m.Topics, func(t *MirrorTopic) bool { return len(t.Problems) > 0 })
}

// Stage is the state of one of the mirror's topics for a person. It also tells a paused mirror, the first copy,
// and a copy that is kept after a deletion on the source.
func (m *Mirror) Stage(t *MirrorTopic) string {
	switch {
	case t.in(mirrorstate.Mirroring) && t.SourceDeleted:
		return "kept"
	case t.in(mirrorstate.Mirroring) && m.Paused:
		return string(mirrorstate.Paused)
	case t.in(mirrorstate.Mirroring) && !t.CaughtUp:
		return "first copy"
	}
	return t.State
}

func (m *Mirror) topic(name string) *MirrorTopic {
	i, found := slices.BinarySearchFunc(m.Topics, name, compareName)
	if !found {
		return nil
	}
	return m.Topics[i]
}

func compareName(t *MirrorTopic, name string) int { return strings.Compare(t.Name, name) }

func (t *MirrorTopic) in(states ...mirrorstate.State) bool {
	return slices.Contains(states, mirrorstate.State(t.State))
}

// isCopying reports whether the topic's copy has not ended yet.
func (t *MirrorTopic) isCopying() bool { return t.in(mirrorstate.Mirroring, mirrorstate.Paused) }

// Mirrors returns the status of all mirrors, by name. It needs Describe on the cluster.
func (c *Client) Mirrors(ctx context.Context) ([]*Mirror, error) {
	return call(ctx, c, func(ctx context.Context) ([]*Mirror, error) {
		reports, missing, err := c.mirrorReports(ctx)
		if err != nil {
			return nil, err
		}
		var names []string
		for _, m := range newestReport(reports).Mirrors {
			for _, t := range m.Members {
				names = append(names, t.Name)
			}
		}
		topics, err := c.metadataByName(ctx, names)
		return mergeMirrors(reports, missing, topics), err
	})
}

// MirrorsIfEnabled is Mirrors, but asks only one broker, and needs no permission, if the cluster has never had a mirror.
func (c *Client) MirrorsIfEnabled(ctx context.Context) ([]*Mirror, error) {
	features, err := c.Features(ctx)
	if !slices.ContainsFunc(features, func(f Feature) bool { return f.Name == mirrorstate.Feature && f.Level > 0 }) {
		return []*Mirror{}, err
	}
	return c.Mirrors(ctx)
}

// noteMirrors names the mirrors of read-only topics, if the principal may know them.
func (c *Client) noteMirrors(ctx context.Context, topics []*TopicUsage) {
	all, _ := c.MirrorsIfEnabled(ctx) // like the sizes, this is optional
	for _, m := range all {
		for _, t := range topics {
			if mirrored := m.topic(t.Name); mirrored != nil && !mirrored.in(mirrorstate.Promoted) {
				t.Mirror = m.Name
			}
		}
	}
}

var errNoMirror = errors.New("it does not exist; klamm mirror status lists the mirrors")

// Mirror returns the status of one mirror.
func (c *Client) Mirror(ctx context.Context, name string) (*Mirror, error) {
	all, err := c.Mirrors(ctx)
	if err != nil {
		return nil, err
	}
	for _, m := range all {
		if m.Name == name {
			return m, nil
		}
	}
	return nil, about("mirror", name, errNoMirror)
}

// mirrorReportTimeout is short because a failover waits for each poll, also if a broker is frozen.
const mirrorReportTimeout = 2 * time.Second

// mirrorReports asks the running brokers, and says why some have not reported. It fails if none has responded.
func (c *Client) mirrorReports(ctx context.Context) (reports []mirrorstate.Report, missing []string, _ error) {
	resp, err := metadataRequestWithoutTopics().RequestWith(ctx, anyBroker{c})
	if err != nil {
		return nil, nil, err
	}
	all, errs := ask.Each(resp.Brokers, func(b kmsg.MetadataResponseBroker) (mirrorstate.Report, error) {
		return mirrorstate.AskReport(ctx, c.brokerWithin(c.withLinkDelay(mirrorReportTimeout), b.NodeID))
	})
	responded := false
	for i, err := range errs {
		responded = responded || err == nil || errors.Is(err, mirrorstate.ErrNoReport)
		switch {
		case isDenial(err):
			return nil, nil, refusal(protocol.ErrClusterAuthorizationFailed, new("the status of mirrors needs Describe on the cluster"))
		case err != nil:
			missing = append(missing, fmt.Sprintf("broker %d has sent no report: %v", resp.Brokers[i].NodeID, err))
		default:
			reports = append(reports, all[i])
		}
	}
	slices.Sort(missing)
	if !responded {
		return nil, nil, cmp.Or(ctx.Err(), fmt.Errorf("no broker has responded; see klamm cluster health: %s", grammar.Some(missing)))
	}
	return reports, missing, nil
}

func newestReport(reports []mirrorstate.Report) (newest mirrorstate.Report) {
	for _, r := range reports {
		if r.Offset >= newest.Offset {
			newest = r
		}
	}
	return newest
}

// mergeMirrors takes the mirrors and their topics from the newest metadata, and each partition from its newest leader.
func mergeMirrors(reports []mirrorstate.Report, missing []string, topics map[string]topicMetadata) []*Mirror {
	newest, all := newestReport(reports), []*Mirror{}
	for _, defined := range newest.Mirrors {
		m := &Mirror{
			Name: defined.Name, SourceClusterID: defined.ClusterID, TopicPattern: defined.Topics, GroupPattern: defined.Groups, Paused: defined.Paused,
			Topics: []*MirrorTopic{}, HiddenTopics: defined.HiddenTopics, OffsetsAgeMs: -1, Conflicts: []string{}, LateWrites: []string{}, offset: newest.Offset,
			TopicConfigs: defined.Overrides, LastKnownProblems: nonNil(defined.KnownProblems),
			definition: defined.Definition, deleted: defined.Deleted, recopies: defined.Recopies,
		}
		for _, t := range defined.Members {
			m.Topics = append(m.Topics, newMirrorTopic(t, topics[t.Name], newest.NowMs))
		}
		slices.SortFunc(m.Topics, func(a, b *MirrorTopic) int { return strings.Compare(a.Name, b.Name) })
		for _, r := range reports {
			for _, reported := range r.Mirrors {
				if reported.Name == m.Name {
					m.add(r, reported)
				}
			}
		}
		m.summarize(missing)
		all = append(all, m)
	}
	slices.SortFunc(all, func(a, b *Mirror) int { return strings.Compare(a.Name, b.Name) })
	return all
}

func newMirrorTopic(r mirrorstate.TopicReport, current topicMetadata, nowMs int64) *MirrorTopic {
	t := &MirrorTopic{Name: r.Name, State: string(r.State), CaughtUp: r.CaughtUp, id: r.ID, sourceID: r.SourceID, ageMs: nowMs - r.StartMs}
	t.SourceDeleted = r.SourceDeleted
	t.staysDeleted = r.Promoting && r.State == mirrorstate.Promoted
	type noteKey struct {
		note      mirrorstate.Note
		partition int32
	}
	notes := make(map[noteKey]string)
	for _, n := range r.Notes {
		notes[noteKey{n.Note, n.Partition}] = n.Text
	}
	for i := range r.NumPartitions {
		noted := func(n mirrorstate.Note) string { return notes[noteKey{n, int32(i)}] }
		p := MirrorPartition{
			Partition: int32(i), Leader: -1, LogStartOffset: -1, LogEndOffset: -1, Lag: -1, LastKnownLag: -1, BehindMs: -1, CopyEnd: -1,
			Stopped: noted(mirrorstate.Stopped), Unverified: noted(mirrorstate.Unverified), Skipped: noted(mirrorstate.Skipped),
		}
		// An interrupted promotion leaves this note on a topic that continues.
		if end, err := strconv.ParseInt(noted(mirrorstate.End), 10, 64); err == nil && !r.IsCopying() {
			p.CopyEnd, p.sharedUntil = end, mirrorstate.SharedUntil(noted)
		}
		if i < len(current.Partitions) && topicID(current) == r.ID {
			// The report of a deposed leader does not count, even if its successor has sent none.
			p.Leader, p.epoch = current.Partitions[i].Leader, current.Partitions[i].LeaderEpoch
		}
		t.Partitions = append(t.Partitions, p)
	}
	return t
}

// add merges what one broker reports.
func (m *Mirror) add(from mirrorstate.Report, r mirrorstate.MirrorReport) {
	m.reporters++
	m.BytesPerSecond += r.BytesPerSecond
	if r.Error != "" {
		m.brokerErrors = append(m.brokerErrors, fmt.Sprintf("broker %d: %s", from.Broker, r.Error))
	}
	if r.Sync != nil && (m.sync == nil || from.Offset > m.sync.offset) {
		m.sync = &mirrorSync{*r.Sync, from.Broker, from.Offset, from.NowMs}
	}
	for _, member := range r.Members {
		t := m.topic(member.Name)
		if t == nil || t.id != member.ID {
			continue
		}
		for _, led := range member.Partitions {
			if led.Partition < 0 || int(led.Partition) >= len(t.Partitions) || led.LeaderEpoch < t.Partitions[led.Partition].epoch {
				continue
			}
			p := &t.Partitions[led.Partition]
			p.Leader, p.epoch, p.state, p.offset, p.settled = from.Broker, led.LeaderEpoch, member.State, from.Offset, led.Settled
			p.LogStartOffset, p.LogEndOffset, p.BehindMs, p.OpenTransactions, p.Error = led.LogStartOffset, led.LogEndOffset, led.BehindMs, led.OpenTransactions, led.Error
			p.lastStableOffset, p.Lag, p.LastKnownLag = led.LastStableOffset, -1, -1
			if led.SourceEnd >= 0 {
				p.LastKnownLag = max(0, led.SourceEnd-led.LogEndOffset)
			}
			if led.Checked && p.Stopped == "" && !m.Paused {
				p.Lag = p.LastKnownLag
			}
		}
	}
}

func (m *Mirror) summarize(missing []string) {
	slices.Sort(m.brokerErrors)
	m.Problems = nonNil(slices.Concat(missing, m.brokerErrors))
	if s := m.sync; s != nil {
		m.Waiting, m.Conflicts, m.LateWrites = s.Waiting, nonNil(s.Conflicts), nonNil(s.LateWrites)
		if s.OffsetsMs > 0 {
			m.OffsetsAgeMs = max(0, s.nowMs-s.OffsetsMs)
		}
		if s.Error != "" && !slices.Contains(m.brokerErrors, fmt.Sprintf("broker %d: %s", s.broker, s.Error)) {
			m.Problems = append(m.Problems, s.Error)
		}
		m.Problems = append(m.Problems, s.Problems...)
	}
	if len(m.recopies) > 0 {
		m.Problems = append(m.Problems, "the new copy of these topics has not begun; if klamm mirror recopy was interrupted, run it again: "+grammar.Some(m.recopies))
	}
	if len(m.Conflicts) > 0 {
		m.Problems = append(m.Problems, "these topics are not copied, because other topics here have their names: "+grammar.Some(m.Conflicts))
	}
	if len(m.LateWrites) > 0 {
		m.Problems = append(m.Problems, "the source has records that were not copied before the promotion: "+grammar.Some(m.LateWrites))
	}
	for _, t := range m.Topics {
		t.summarize()
	}
	m.FirstCopy = firstCopy(m.Topics)
}

func (t *MirrorTopic) summarize() {
	var found problems
	for i, p := range t.Partitions {
		name := topicIndex{t.Name, p.Partition}.String()
		if t.SourceDeleted {
			// The notes stay in the partition. They are no problems, because all their remedies need the source's topic.
			t.Partitions[i].Lag, t.Partitions[i].LastKnownLag, t.Partitions[i].BehindMs = 0, 0, 0
			p = MirrorPartition{Leader: p.Leader}
		}
		t.Lag = addKnown(t.Lag, p.Lag)
		if t.BehindMs < 0 || p.BehindMs < 0 {
			t.BehindMs = -1
		} else {
			t.BehindMs = max(t.BehindMs, p.BehindMs)
		}
		if t.in(mirrorstate.Promoted) {
			continue
		}
		for _, note := range [][2]string{{" has stopped", p.Stopped}, {" is unverified", p.Unverified}, {" has a gap", p.Skipped}} {
			if note[1] != "" {
				found.add(name+note[0], errors.New(note[1]))
			}
		}
		if p.Leader < 0 {
			found.add(name, errNoLeader)
		} else if p.Error != "" && p.Stopped == "" {
			found.add(name, errors.New(p.Error))
		}
	}
	t.Problems = found.list()
}

// addKnown adds two numbers that are -1 if they are unknown.
func addKnown(a, b int64) int64 {
	if a < 0 || b < 0 {
		return -1
	}
	return a + b
}

// firstCopy estimates the time left from the average rate since the oldest of the topics was created.
func firstCopy(topics []*MirrorTopic) *MirrorProgress {
	progress, lag, ageMs := MirrorProgress{LeftMs: -1}, int64(0), int64(0)
	for _, t := range topics {
		if t.CaughtUp || t.SourceDeleted || !t.in(mirrorstate.Mirroring) {
			continue
		}
		progress.Topics++
		ageMs = max(ageMs, t.ageMs)
		for _, p := range t.Partitions {
			if p.Stopped == "" {
				progress.Copied, lag = progress.Copied+p.LogEndOffset-p.LogStartOffset, addKnown(lag, p.Lag)
			}
		}
	}
	if progress.Topics == 0 {
		return nil
	}
	progress.Total = addKnown(progress.Copied, lag)
	if lag >= 0 && progress.Copied > 0 && ageMs > 0 {
		const neverMs = 100 * 365 * 24 * 3600e3 // still fits into a time.Duration
		progress.LeftMs = int64(min(float64(ageMs)*float64(lag)/float64(progress.Copied), neverMs))
	}
	return &progress
}

// mirrorPoll is the pause between two looks at the brokers' reports.
const mirrorPoll = 100 * time.Millisecond

// awaitMirror calls pending with the mirror's status until that returns no reason to wait, or an
// error. It gives up once the reason has stayed the same for the limit.
func (c *Client) awaitMirror(ctx context.Context, name string, limit time.Duration, pending func(*Mirror) (reason string, _ error)) error {
	last, since := "", time.Now()
	for {
		m, err := c.Mirror(ctx, name)
		reason := fmt.Sprint(err)
		if isDenial(err) {
			return err
		} else if err == nil {
			if reason, err = pending(m); err != nil || reason == "" {
				return err
			}
			if reason != last {
				last, since = reason, time.Now()
			}
		}
		if time.Since(since) > limit {
			return mirrorTimeout{fmt.Errorf("no progress within %v: %s", limit, reason)}
		}
		if !wait.Sleep(ctx, mirrorPoll) {
			return cmp.Or(ctx.Err(), err)
		}
	}
}

// mirrorTimeout is the error of awaitMirror when it gives up.
type mirrorTimeout struct{ error }
