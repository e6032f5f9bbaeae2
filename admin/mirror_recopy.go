package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/cluster/mirrorgroups"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
)

// RecopyOptions say which topics of a mirror are copied again.
type RecopyOptions struct {
	Mirror string
	Topics []string
}

// Recopy deletes topics of a mirror, and has them copied again. The groups that have moved keep their positions, which
// the metadata holds meanwhile. After an interruption, plan and run it again.
type Recopy struct {
	Mirror   string          `json:"mirror"`
	Topics   []TopicToRecopy `json:"topics"`
	Warnings []string        `json:"warnings"`

	c *Client
}

// TopicToRecopy is a topic of a Recopy.
type TopicToRecopy struct {
	Name string `json:"name"`
	// State is that of a MirrorTopic, or empty if the topic is deleted already.
	State string `json:"state"`
	// OnlyHere counts the offsets that the source lacks, and that are thus lost. It is -1 if unknown.
	OnlyHere int64 `json:"onlyHere"`
	// Groups are those that keep their own positions.
	Groups []string `json:"groups"`

	// replaced is nil if the topic is deleted already, and isRecorded is set if an earlier run has done that.
	replaced   *MirrorTopic
	isRecorded bool
	// limits is nil if the positions have no meaning in the new copy. It has the offsets from which stopped partitions differ.
	limits map[int32]int64
}

// PlanRecopy checks that the source can replace the topics. It changes nothing.
func (c *Client) PlanRecopy(ctx context.Context, source *Client, o RecopyOptions) (*Recopy, error) {
	m, err := c.mirrorOf(ctx, source, o.Mirror)
	if err != nil {
		return nil, err
	}
	if m.Paused {
		return nil, fmt.Errorf("mirror %s is paused, so it would copy nothing; run klamm mirror resume %[1]s first", m.Name)
	}
	r := &Recopy{Mirror: m.Name, Topics: []TopicToRecopy{}, Warnings: []string{}, c: c}
	protection := c.protection(ctx)
	for _, name := range slices.Compact(slices.Sorted(slices.Values(o.Topics))) {
		t := TopicToRecopy{Name: name, Groups: []string{}, replaced: m.topic(name), isRecorded: slices.Contains(m.recopies, name)}
		switch {
		case t.replaced != nil:
			t.State, err = t.replaced.State, protection.CheckDeletion(name)
			if err == nil {
				err = r.inspect(ctx, source, m, &t)
			}
		case !t.isRecorded && !slices.Contains(m.deleted, name):
			_, err = m.selectTopics([]string{name})
		}
		if err != nil {
			return nil, err
		}
		r.Topics = append(r.Topics, t)
	}
	return r, nil
}

func (r *Recopy) warnf(format string, args ...any) {
	r.Warnings = append(r.Warnings, fmt.Sprintf(format, args...))
}

// inspect finds what the deletion of a topic loses, and which groups keep their positions.
func (r *Recopy) inspect(ctx context.Context, source *Client, m *Mirror, t *TopicToRecopy) error {
	withoutGroups := m.definition
	withoutGroups.Groups = ""
	compared, err := r.c.compareWithSource(ctx, source, m, withoutGroups, []*MirrorTopic{t.replaced})
	if err != nil {
		return err
	}
	pair := compared.topics[0]
	switch {
	case pair.logsErr != nil:
		return pair.logsErr
	case len(pair.logs) == 0:
		return fmt.Errorf("this may be the last copy: %w", pair.checkSource())
	case pair.fate == beingCopied:
		t.limits, err = r.findDivergence(ctx, source, t.replaced)
		if err != nil {
			return err
		}
	}
	t.OnlyHere = pair.onlyHere(t.limits)
	if t.OnlyHere != 0 {
		r.warnf("topic %s may have records that the source lacks; save them first with klamm topic consume", t.Name)
	}
	positions, err := r.ownPositions(ctx, t)
	var groups []string
	for _, p := range mirrorgroups.FirstOfEachGroup(positions) {
		groups = append(groups, string(p.Group))
	}
	switch {
	case len(groups) == 0:
	case t.limits == nil:
		r.warnf("the source has other records at the offsets of %s, so these groups follow the source again: %s", t.Name, grammar.Some(groups))
	default:
		t.Groups = groups
		r.warnf("start these groups only after the first copy of %s has ended, because a consumer resets an offset beyond the log's end: %s", t.Name, grammar.Some(groups))
	}
	return err
}

// findDivergence returns the first offset at which each stopped partition differs from the source.
func (r *Recopy) findDivergence(ctx context.Context, source *Client, t *MirrorTopic) (map[int32]int64, error) {
	limits, stopped := make(map[int32]int64), *t
	stopped.Partitions = slices.DeleteFunc(slices.Clone(t.Partitions), func(p MirrorPartition) bool { return p.Stopped == "" })
	if len(stopped.Partitions) == 0 {
		return limits, nil
	}
	return limits, (&copyVerification{topic: &stopped}).run(ctx, r.c, source, func(result VerifiedCopy) error {
		limits[result.Partition] = max(result.From, result.equalUntil)
		return ctx.Err()
	})
}

// onlyHere counts the offsets of the copy that the source lacks, or returns -1.
func (t *topicPair) onlyHere(divergence map[int32]int64) (count int64) {
	for i, p := range t.mirrored.Partitions {
		if p.LogEndOffset < 0 {
			return -1
		}
		count += p.LogEndOffset - p.LogStartOffset
		if t.fate == sourceIsGone || i >= len(t.logs) {
			continue
		}
		until := min(p.LogEndOffset, t.logs[i].highWatermark)
		if limit, differs := divergence[p.Partition]; differs {
			until = min(until, limit)
		} else if t.fate == copyHasEnded {
			until = min(until, p.sharedUntil)
		}
		count -= max(until-max(p.LogStartOffset, t.logs[i].start), 0)
	}
	return count
}

// ownPositions refuses a topic that a group is reading, because its members would find an empty log and reset their offsets.
func (r *Recopy) ownPositions(ctx context.Context, t *TopicToRecopy) ([]mirrorgroups.Position, error) {
	here := r.c.localPositions(ctx, brokerTimeout, []*MirrorTopic{t.replaced})
	if here.Err != nil {
		return nil, fmt.Errorf("the groups of topic %s are unknown: %w", t.Name, here.Err)
	}
	if active := here.Positions.Groups(func(p mirrorgroups.Position) bool { return p.InUse }); len(active) > 0 {
		return nil, fmt.Errorf("these groups have members that read %s on this cluster: %s; stop them first", t.Name, grammar.Some(groupNames(active)))
	}
	return here.Positions.Select(mirrorgroups.Position.IsOwn), nil
}

// Run replaces the topics, and waits until the new copies have begun.
func (r *Recopy) Run(ctx context.Context) error {
	for i := range r.Topics {
		if err := r.replace(ctx, &r.Topics[i]); err != nil {
			return err
		}
	}
	return r.c.awaitMirror(ctx, r.Mirror, r.c.cfg.Timeout, func(m *Mirror) (string, error) {
		for _, t := range r.Topics {
			now := m.topic(t.Name)
			if now == nil || (t.replaced != nil && now.id == t.replaced.id) || slices.Contains(m.recopies, t.Name) {
				return fmt.Sprintf("the new copy of %s has not begun; the mirror keeps trying, and klamm mirror status says what it waits for", t.Name), nil
			}
		}
		return "", nil
	})
}

func (r *Recopy) replace(ctx context.Context, t *TopicToRecopy) error {
	request := &mirrorstate.Recopy{Topic: t.Name}
	if t.replaced == nil {
		if t.isRecorded {
			return nil
		}
		return r.c.changeMirror(ctx, mirrorstate.Change{Mirror: r.Mirror, BeginRecopy: request})
	}
	positions, err := r.ownPositions(ctx, t) // again, because the operator may have taken a while
	if err != nil {
		return err
	}
	request.ReplacedID, request.SourceID = t.replaced.id, t.replaced.sourceID
	if t.limits != nil {
		for i, p := range positions {
			if limit, differs := t.limits[p.Partition]; differs {
				positions[i].Offset = min(p.Offset, limit)
			}
		}
		request.Positions, _ = json.Marshal(positions) // numbers and strings always marshal
	}
	if err := r.c.changeMirror(ctx, mirrorstate.Change{Mirror: r.Mirror, BeginRecopy: request}); err != nil {
		return err
	}
	// A controller of release bfd54c24 ignores the request, and the deletion would then lose the positions.
	err = r.c.awaitMirror(ctx, r.Mirror, firstReportsTimeout, func(m *Mirror) (string, error) {
		if !slices.Contains(m.recopies, t.Name) {
			return "the request is not recorded, which needs this release on all nodes", nil
		}
		return "", nil
	})
	if err != nil {
		return err
	}
	_, err = r.c.DeleteTopics(ctx, &TopicDeletion{Topics: []TopicToDelete{{Name: t.Name, ID: t.replaced.id}}})
	if isDenial(err) { // after any other error, the topic may be deleted
		return errors.Join(err, r.c.cancelRecopy(ctx, r.Mirror, t.Name, t.replaced.id))
	}
	return err
}

func (c *Client) cancelRecopy(ctx context.Context, mirror, topic, replacedID string) error {
	return c.changeMirror(ctx, mirrorstate.Change{Mirror: mirror, EndRecopy: &mirrorstate.Recopy{Topic: topic, ReplacedID: replacedID}})
}

// MirrorDeletionWarnings says which of some topics a mirror would copy again after their deletion, and which groups
// would then lose their positions. It is empty if the principal may not know.
func (c *Client) MirrorDeletionWarnings(ctx context.Context, topics ...string) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	mirrors, _ := c.MirrorsIfEnabled(ctx)
	for _, m := range mirrors {
		selects := m.definition.Selector()
		var names []string
		var returning []*MirrorTopic
		for _, name := range topics {
			if t := m.topic(name); t != nil && selects(name) && !t.staysDeleted {
				names, returning = append(names, name), append(returning, t)
			}
		}
		if len(names) == 0 {
			continue
		}
		warnings = append(warnings, fmt.Sprintf("mirror %s copies these topics again while its pattern selects them: %s; "+
			"if you want that, use klamm mirror recopy, which keeps the groups that have moved", m.Name, grammar.Some(names)))
		if moved := c.localPositions(ctx, 0, returning).Positions.Groups(mirrorgroups.Position.IsOwn); len(moved) > 0 {
			warnings = append(warnings, "these groups lose the positions that they have here, and get the source's: "+grammar.Some(groupNames(moved)))
		}
	}
	return warnings
}
