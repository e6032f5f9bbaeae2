package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/cluster/mirrorgroups"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
)

// DefaultQuiet is how long the source must have had no writes before a promotion.
const DefaultQuiet = 5 * time.Second

// PromotionOptions say which topics of a mirror become writable.
type PromotionOptions struct {
	Mirror string
	// Topics must be empty if All is set. All also ends the search for new topics on the source. A promotion
	// of all topics leaves out the topics that the source has deleted, but a failover includes them.
	Topics []string
	All    bool
	// Quiet is how long PlanPromotion watches the source for writes.
	Quiet time.Duration
	// OnWait, if set, is called about every five seconds while Run waits.
	OnWait func(reason string)
}

// Promotion makes topics of a mirror writable. After an interruption, plan and run it again.
type Promotion struct {
	Mirror string `json:"mirror"`
	// Failover is set if the source is not asked, so that records may be missing.
	Failover bool `json:"failover"`
	// Topics are the selected ones, in their state at the time of the plan. Run updates them.
	Topics []*MirrorTopic `json:"topics"`
	// OffsetsAgeMs is the age of the copied group offsets, or -1.
	OffsetsAgeMs int64    `json:"offsetsAgeMs"`
	Warnings     []string `json:"warnings"`

	c       *Client
	options PromotionOptions
	status  *Mirror // the newest
	// source is nil in a failover. quiet is its state in the plan, which must not change any more.
	source *Client
	quiet  *sourceState
	// floor is the offset of the newest metadata before the last change. An older report may show
	// the same state from an earlier attempt.
	floor int64
	// paused is set once a promotion has paused the topics, and closing once it has passed its last check.
	paused, closing bool
	// expiringKept are the topics that the source has deleted, and of which retention would delete records after a failover.
	expiringKept []string
}

func (c *Client) newPromotion(m *Mirror, o PromotionOptions) (*Promotion, error) {
	p := &Promotion{Mirror: m.Name, Topics: []*MirrorTopic{}, OffsetsAgeMs: m.OffsetsAgeMs, Warnings: []string{}, c: c, options: o, status: m}
	switch {
	case o.All == (len(o.Topics) > 0):
		return nil, errors.New("expected either topics or all of the mirror")
	case o.All && m.HiddenTopics > 0:
		return nil, fmt.Errorf("the principal may not describe %d topic(s) of mirror %s; name the topics, or use another principal", m.HiddenTopics, m.Name)
	}
	var err error
	p.Topics, err = m.selectTopics(o.Topics)
	return p, err
}

// selectTopics returns the named topics, or all for none.
func (m *Mirror) selectTopics(names []string) ([]*MirrorTopic, error) {
	if len(names) == 0 {
		return slices.Clone(m.Topics), nil
	}
	var topics []*MirrorTopic
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if m.topic(name) == nil {
			return nil, fmt.Errorf("mirror %s has no topic %q; klamm mirror status %[1]s lists its topics", m.Name, name)
		}
		topics = append(topics, m.topic(name))
	}
	return topics, nil
}

func (p *Promotion) warnf(format string, args ...any) {
	p.Warnings = append(p.Warnings, fmt.Sprintf(format, args...))
}

// selects reports whether a topic is to become writable.
func (p *Promotion) selects(topic string) bool {
	_, found := slices.BinarySearchFunc(p.Topics, topic, compareName)
	return found
}

// topicsIn returns the selected topics that are in one of the states.
func (p *Promotion) topicsIn(states ...mirrorstate.State) []*MirrorTopic {
	return slices.DeleteFunc(slices.Clone(p.Topics), func(t *MirrorTopic) bool { return !t.in(states...) })
}

// copying returns the selected topics whose copy can still continue.
func (p *Promotion) copying() []*MirrorTopic {
	return p.topicsIn(mirrorstate.Mirroring, mirrorstate.Paused)
}

// PlanPromotion checks that topics can become writable without losing or repeating a record. It
// takes PromotionOptions.Quiet, and changes nothing.
func (c *Client) PlanPromotion(ctx context.Context, source *Client, o PromotionOptions) (*Promotion, error) {
	m, err := c.mirrorOf(ctx, source, o.Mirror)
	if err != nil {
		return nil, err
	}
	p, err := c.newPromotion(m, o)
	if err != nil {
		return nil, err
	}
	p.source = source
	if o.All {
		p.Topics = slices.DeleteFunc(p.Topics, func(t *MirrorTopic) bool { return t.SourceDeleted })
	}
	if err := p.checkCopy(); err != nil {
		return nil, err
	}
	compared, err := p.compare(ctx, differenceRetention)
	if err != nil {
		return nil, err
	}
	p.quiet = &sourceState{compared.highWatermarks(), compared.sourceGroups.Positions}
	if len(p.copying()) > 0 {
		if !wait.Sleep(ctx, o.Quiet) {
			return nil, ctx.Err()
		}
		compared, err = p.compare(ctx)
		if err != nil {
			return nil, err
		}
	}
	p.Warnings = append(p.Warnings, compared.texts()...)
	return p, nil
}

// checkCopy refuses a copy that is not, or may not be, complete.
func (p *Promotion) checkCopy() error {
	for _, t := range p.copying() {
		if p.status.Paused {
			return fmt.Errorf("mirror %s is paused; run klamm mirror resume %[1]s first", p.Mirror)
		}
		if slices.Contains(p.status.recopies, t.Name) {
			return fmt.Errorf("the new copy of %s has not begun; run klamm mirror recopy again, or give it up with klamm mirror resume %s", t.Name, p.Mirror)
		}
		if err := t.checkPartitions(p.Mirror); err != nil && !t.SourceDeleted { // the comparison refuses such a topic
			return err
		}
	}
	return nil
}

func (t *MirrorTopic) checkPartitions(mirror string) error {
	for _, part := range t.Partitions {
		name := topicIndex{t.Name, part.Partition}
		switch {
		case part.Stopped != "":
			return fmt.Errorf("%s has stopped: %s; copy the topic again with klamm mirror recopy, or keep it as it is with klamm mirror failover", name, part.Stopped)
		case part.Unverified != "":
			return fmt.Errorf("%s is unverified: %s; run klamm mirror verify %s %s first", name, part.Unverified, mirror, t.Name)
		case part.Leader < 0:
			return fmt.Errorf("%s: %w", name, errNoLeader)
		}
	}
	return nil
}

// waitNotice is the time between two calls of OnWait.
const waitNotice = 5 * time.Second

// await updates the topics until pending returns no reason to wait, or an error.
func (p *Promotion) await(ctx context.Context, pending func() (reason string, _ error)) error {
	noticed := time.Now()
	return p.c.awaitMirror(ctx, p.Mirror, p.c.cfg.Timeout, func(m *Mirror) (string, error) {
		if m.offset < p.status.offset {
			return "the broker with the newest metadata does not respond", nil
		}
		if err := p.update(m); err != nil {
			return "", err
		}
		reason, err := pending()
		if reason != "" && p.options.OnWait != nil && time.Since(noticed) > waitNotice {
			noticed = time.Now()
			p.options.OnWait(reason)
		}
		return reason, err
	})
}

func (p *Promotion) refresh(ctx context.Context) error {
	return p.await(ctx, func() (string, error) { return "", nil })
}

// update takes the topics from a newer status. A promotion must not report success for a topic that
// another command has closed, because a failover may have left records behind.
func (p *Promotion) update(m *Mirror) error {
	p.status = m
	var closed, resumed []string
	for i, t := range p.Topics {
		now := m.topic(t.Name)
		if now == nil || now.id != t.id {
			return fmt.Errorf("topic %s was deleted meanwhile; run the command again", t.Name)
		}
		if t.in(mirrorstate.Mirroring, mirrorstate.Paused) && now.in(mirrorstate.Closing, mirrorstate.Promoted) {
			closed = append(closed, t.Name)
		}
		if p.paused && t.in(mirrorstate.Paused) && now.in(mirrorstate.Mirroring) {
			resumed = append(resumed, t.Name)
		}
		p.Topics[i] = now
	}
	if len(resumed) > 0 {
		return fmt.Errorf("another command has resumed the copy of %s meanwhile", grammar.Some(resumed))
	}
	if len(closed) == 0 || p.Failover || p.closing {
		return nil
	}
	return fmt.Errorf("another command has ended the copy of %s meanwhile, so records or group offsets may be missing; check klamm mirror status %s", grammar.Some(closed), p.Mirror)
}

// send makes a change, after which older reports do not count.
func (p *Promotion) send(ctx context.Context, change mirrorstate.Change) error {
	if len(change.TopicChanges) == 0 && change.Topics == nil {
		return nil
	}
	for i, t := range change.TopicChanges {
		change.TopicChanges[i].FailingOver = p.Failover && t.State == mirrorstate.Paused
		change.TopicChanges[i].Promoting = !p.Failover && t.State == mirrorstate.Paused
	}
	change.Mirror, p.floor = p.Mirror, p.status.offset
	return p.c.changeMirror(ctx, change)
}

// moveTo returns the changes that give topics a state. Closing records where their logs end.
func moveTo(state mirrorstate.State, topics ...*MirrorTopic) (changes []mirrorstate.TopicChange) {
	for _, t := range topics {
		change := mirrorstate.TopicChange{ID: t.id, State: state}
		for _, part := range t.Partitions {
			if state == mirrorstate.Closing {
				change.Notes = append(change.Notes, part.endNote())
			}
		}
		changes = append(changes, change)
	}
	return changes
}

func (p MirrorPartition) endNote() mirrorstate.NoteChange {
	note := mirrorstate.NoteChange{Note: mirrorstate.End, Partition: p.Partition, Text: strconv.FormatInt(p.LogEndOffset, 10)}
	if p.OpenTransactions > 0 {
		note.StableEnd = &p.lastStableOffset
	}
	return note
}

// unsettled says why a topic's leaders have not all done what the state asks for, or returns "".
func (p *Promotion) unsettled(t *MirrorTopic, state mirrorstate.State) string {
	for _, part := range t.Partitions {
		name := topicIndex{t.Name, part.Partition}
		switch {
		case part.Leader < 0:
			return fmt.Sprintf("%s has no leader", name)
		case !t.in(state) || part.state != state || part.offset < p.floor:
			return fmt.Sprintf("broker %d has not reported %s as %s", part.Leader, name, state)
		case !part.settled:
			return fmt.Sprintf("%s is %s, but %s", name, state, cmp.Or(part.Error, "its in-sync replicas are fewer than min.insync.replicas, or do not have the whole log yet"))
		}
	}
	return ""
}

// Run makes the topics writable. A promotion that is refused leaves them mirroring. A failover
// opens the topics that it can, and names the others in its error.
func (p *Promotion) Run(ctx context.Context) error {
	if err := p.refresh(ctx); err != nil {
		return err
	}
	var change mirrorstate.Change
	if p.options.All {
		change.Topics, change.KeepsWatching = new(""), true
	}
	switch copying := p.copying(); {
	case p.Failover:
		change.TopicChanges = moveTo(mirrorstate.Paused, copying...)
	case len(copying) > 0:
		if err := p.finishCopy(ctx); err != nil {
			return err
		}
		change.TopicChanges, p.closing = moveTo(mirrorstate.Closing, p.copying()...), true
	}
	if p.options.All && !p.Failover {
		change.TopicChanges = append(change.TopicChanges, moveTo(mirrorstate.Mirroring, p.pausedKept()...)...)
	}
	err := p.send(ctx, change)
	if err == nil {
		err = p.open(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w; run the command again to continue", err)
	}
	return nil
}

// pausedKept returns the topics that an interrupted promotion has paused, and that the source has deleted since.
func (p *Promotion) pausedKept() []*MirrorTopic {
	return slices.DeleteFunc(slices.Clone(p.status.Topics), func(t *MirrorTopic) bool {
		return !t.SourceDeleted || !t.in(mirrorstate.Paused) || p.selects(t.Name)
	})
}

// open takes each topic to Promoted as soon as its leaders allow, so that one topic does not delay the others.
func (p *Promotion) open(ctx context.Context) error {
	sent := make(map[string]mirrorstate.State)
	return p.await(ctx, func() (string, error) {
		if p.options.All && p.status.TopicPattern != "" {
			return "the brokers still look for new topics", nil
		}
		if p.options.All && p.Failover { // a topic may have appeared since the plan
			p.Topics = slices.Clone(p.status.Topics)
		}
		var change mirrorstate.Change
		var waiting, offline []string
		var closing []*MirrorTopic
		for _, t := range p.Topics {
			state := cmp.Or(sent[t.Name], mirrorstate.State(t.State))
			if t.in(mirrorstate.Promoted) {
				state = mirrorstate.Promoted
			}
			reason, next := p.unsettled(t, state), mirrorstate.State("")
			leaderless := slices.ContainsFunc(t.Partitions, func(part MirrorPartition) bool { return part.Leader < 0 })
			switch {
			case leaderless && t.in(mirrorstate.Promoted):
				continue // its next leader accepts writes
			case !p.Failover && (state == mirrorstate.Mirroring || state == mirrorstate.Paused):
				reason = fmt.Sprintf("%s is still %s", t.Name, state) // only finishCopy may close it
			case state == mirrorstate.Mirroring:
				next = mirrorstate.Paused
			case leaderless && p.Failover:
				offline = append(offline, fmt.Sprintf("%s stays %s, because %s", t.Name, state, reason))
				continue
			case reason != "":
			case state == mirrorstate.Paused:
				next, closing = mirrorstate.Closing, append(closing, t)
			case state == mirrorstate.Closing:
				next = mirrorstate.Promoted
			default:
				continue
			}
			if next != "" {
				change.TopicChanges, sent[t.Name], reason = append(change.TopicChanges, moveTo(next, t)...), next, fmt.Sprintf("%s becomes %s", t.Name, next)
			}
			waiting = append(waiting, reason)
		}
		if len(waiting) == 0 && len(offline) > 0 {
			return "", errors.New(grammar.Some(offline))
		}
		p.secureGroups(ctx, closing)
		return grammar.Some(append(waiting, offline...)), p.send(ctx, change)
	})
}

// finishCopy leaves the topics paused with all of the source's records and group offsets, or else mirroring.
func (p *Promotion) finishCopy(ctx context.Context) error {
	if err := p.checkCopy(); err != nil {
		return err
	}
	// An interrupted run may have paused a topic before the source's last writes.
	if err := p.send(ctx, mirrorstate.Change{TopicChanges: moveTo(mirrorstate.Mirroring, p.topicsIn(mirrorstate.Paused)...)}); err != nil {
		return err
	}
	if err := p.await(ctx, p.lagging); err != nil {
		return err
	}
	pause := moveTo(mirrorstate.Paused, p.copying()...)
	for i := range pause {
		pause[i].CaughtUp = true // the topic has all records, whether or not a pass has seen that
	}
	err := p.send(ctx, mirrorstate.Change{TopicChanges: pause})
	if err == nil {
		p.paused = true
		err = p.checkPaused(ctx)
	}
	if err == nil || len(p.copying()) == 0 {
		return err
	}
	resume := mirrorstate.Change{TopicChanges: moveTo(mirrorstate.Mirroring, p.copying()...)}
	if resumeErr := p.send(context.WithoutCancel(ctx), resume); resumeErr != nil {
		return fmt.Errorf("%w; the topics may still be paused, so run the command again or klamm mirror resume %s: %w", err, p.Mirror, resumeErr)
	}
	return fmt.Errorf("%w (the copy continues)", err)
}

// lagging says what the copy still lacks of the quiet source.
func (p *Promotion) lagging() (string, error) {
	if err := p.checkCopy(); err != nil {
		return "", err
	}
	first, lag := "", int64(0)
	for _, t := range p.copying() {
		for _, part := range t.Partitions {
			name := topicIndex{t.Name, part.Partition}
			end := p.quiet.ends[name]
			lag += max(0, end-max(0, part.LogEndOffset))
			switch {
			case !t.in(mirrorstate.Mirroring) || part.state != mirrorstate.Mirroring || part.offset < p.floor || part.Lag < 0 || t.SourceDeleted:
				first = cmp.Or(first, fmt.Sprintf("%s is not being copied: %s", name, cmp.Or(part.Error, "its leader has not reached the source")))
			case part.LogEndOffset > end:
				return "", errWrites([]string{name.String()})
			case part.LogEndOffset < end:
				first = cmp.Or(first, fmt.Sprintf("%s is %s", name, cmp.Or(part.Error, "behind")))
			}
		}
	}
	if first == "" {
		return "", nil
	}
	return fmt.Sprintf("%d offset(s) are not copied yet; %s", lag, first), nil
}

// checkPaused compares the clusters a last time, and gives the groups their final positions and configs. It does not wait
// for the records of other topics, as a round does, because the source still has those.
func (p *Promotion) checkPaused(ctx context.Context) error {
	err := p.await(ctx, func() (string, error) {
		if err := p.checkCopy(); err != nil {
			return "", err
		}
		for _, t := range p.copying() {
			if reason := p.unsettled(t, mirrorstate.Paused); reason != "" {
				return reason, nil
			}
			if err := p.quiet.checkCopied(t); err != nil {
				return "", err
			}
		}
		return "", nil
	})
	if err != nil {
		return err
	}
	compared, err := p.compare(ctx)
	if err != nil {
		return err
	}
	invalid, err := mirrorgroups.WriteConfigs(compared.missingConfigs, func(change mirrorstate.Change) error {
		change.Mirror = p.Mirror
		return p.c.changeMirror(ctx, change)
	})
	if err != nil {
		return err
	}
	for _, problem := range invalid {
		p.warnf("%s", problem.Text)
	}
	var conflicts []mirrorgroups.Position
	err = p.c.withCoordinators(ctx, p.c.cfg.Timeout, func(cluster mirrorgroups.Cluster) (err error) {
		conflicts, err = mirrorgroups.Finish(ctx, cluster, topicIDs(p.copying()), compared.sourceGroups)
		return err
	})
	switch {
	case err != nil:
		return fmt.Errorf("write the final group offsets: %w", err)
	case len(conflicts) > 0:
		return errors.New(conflicts[0].ConflictText(p.Mirror))
	}
	return nil
}
