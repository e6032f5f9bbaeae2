package restore

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/klamm/klamm/admin/internal/backups"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// Options say what to restore.
type Options struct {
	// Bucket and Authorization are from the configuration of one of the target's brokers.
	Bucket        config.Remote
	Authorization config.Authorization
	// Node is that whole configuration. If it is set, it replaces Bucket, which lacks the addressing
	// and the source's own endpoint and keys.
	Node *config.Config
	// Store is needed if the bucket has several.
	Store string
	// At is the latest time of the point, unless it is zero.
	At             time.Time
	AllowNonAtomic bool
	// Topic selects one topic in place of the whole cluster, and As renames it.
	Topic, As string
	// Topics selects further topics, which all come from one point. SkipTopics leaves topics out.
	Topics, SkipTopics []string
	// AcceptMissing restores what is intact of topics with missing or damaged objects. The plan then
	// downloads all records, and lists the gaps.
	AcceptMissing bool
	// Configs override those of each topic.
	Configs map[string]string
	// SkipGroups leaves out the positions of all groups, and SkipGroup those of some.
	SkipGroups bool
	SkipGroup  []string
	// SkipACLs leaves out the ACLs. ForceACLs adds them even if they might lock out the brokers or the caller.
	SkipACLs, ForceACLs bool
}

// selects reports whether a topic of the backup is to be loaded.
func (o *Options) selects(topic string) bool {
	return !protocol.IsInternalTopic(topic) && (o.isWholeCluster() || slices.Contains(o.Topics, topic)) && !slices.Contains(o.SkipTopics, topic)
}

func (o *Options) isWholeCluster() bool { return len(o.Topics) == 0 }

// needs reports whether a restore reads a topic of the backup.
func (o *Options) needs(topic string) bool {
	return o.selects(topic) || (!o.SkipGroups && (topic == protocol.OffsetsTopic || topic == protocol.ShareGroupStateTopic))
}

// normalize adds Topic to Topics, and refuses options that contradict each other.
func (o *Options) normalize() error {
	if o.Topic != "" {
		o.Topics = append(slices.Clip(o.Topics), o.Topic)
	}
	o.Topics = slices.Compact(slices.Sorted(slices.Values(o.Topics)))
	if o.As != "" && len(o.Topics) != 1 {
		return fmt.Errorf("the new name %q needs exactly one topic, but there are %d", o.As, len(o.Topics))
	}
	for _, name := range o.Topics {
		if protocol.IsInternalTopic(name) {
			return fmt.Errorf("the internal topic %s cannot be restored; the groups' positions come back with the topics that they read", name)
		}
		if slices.Contains(o.SkipTopics, name) {
			return fmt.Errorf("the topic %q is both selected and skipped", name)
		}
	}
	return nil
}

// sourceOf returns the name in the backup of a topic that these options could create, or "".
func (o *Options) sourceOf(name string) string {
	switch {
	case o.As == name:
		return o.Topics[0]
	case o.As == "" && o.selects(name):
		return name
	}
	return ""
}

func (o *Options) query() backups.Query {
	return backups.Query{At: o.At, Topics: o.Topics, AllowNonAtomic: o.AllowNonAtomic, Needs: func(topic string) bool {
		return !o.AcceptMissing && o.needs(topic)
	}}
}

// Plan is what a restore will do.
type Plan struct {
	Store     string `json:"store"`
	URL       string `json:"url"`
	ClusterID string `json:"clusterId"`
	PointMs   int64  `json:"pointMs"`
	Atomic    bool   `json:"atomic"`
	// Continues is set if an earlier run has chosen the point, and Finished if that run has left nothing to do.
	Continues bool `json:"continues"`
	Finished  bool `json:"finished"`
	// Skipped says why newer points were not taken.
	Skipped []string `json:"skipped"`
	Topics  []*Topic `json:"topics"`
	Groups  []*Group `json:"groups"`
	// Missing lists the offsets that cannot be restored. Run updates it.
	Missing []point.Gap `json:"missing"`
	// SafeUntilMs estimates when a source that still runs may delete the point. It is 0 for the
	// cluster's own backup, which keeps the point, and if the backup does not tell.
	SafeUntilMs int64 `json:"safeUntilMs,omitempty"`
	// Settings is empty unless the whole cluster is restored.
	Settings    []Setting `json:"settings"`
	NotRestored []string  `json:"notRestored"`
	Warnings    []string  `json:"warnings"`

	cluster Cluster
	options Options
	// namesakes describe the earlier topics that had the requested names.
	namesakes []string
	store     backups.Store
	point     *point.Point
	image     *metadata.Image
}

func (p *Plan) warnf(format string, args ...any) {
	p.Warnings = append(p.Warnings, fmt.Sprintf(format, args...))
}

func (p *Plan) omitf(format string, args ...any) {
	p.NotRestored = append(p.NotRestored, fmt.Sprintf(format, args...))
}

// NewPlan chooses the point, and checks that the cluster can take it. It changes nothing.
func NewPlan(ctx context.Context, c Cluster, o Options) (*Plan, error) {
	if err := o.normalize(); err != nil {
		return nil, err
	}
	v, err := c.look(ctx)
	if err == nil {
		err = v.checkBrokers()
	}
	if err != nil {
		return nil, err
	}
	p := &Plan{
		Skipped: []string{}, Missing: []point.Gap{}, Topics: []*Topic{}, Groups: []*Group{}, Settings: []Setting{}, NotRestored: []string{}, Warnings: []string{},
		cluster: c, options: o,
	}
	if err := p.choosePoint(ctx, v); err != nil {
		return nil, err
	}
	p.Store, p.URL, p.ClusterID, p.PointMs, p.Atomic = p.store.ID, p.store.URL, p.point.ClusterID, p.point.ID.TimeMs, p.point.ID.Atomic
	for _, flaw := range p.point.Flaws {
		p.warnf("the point is not atomic, so it may hold parts of transactions: %s", flaw.Reason)
	}
	var held []string
	for _, h := range p.point.Holds {
		if (!h.Vanished && o.needs(h.Topic)) || (h.Vanished && o.isWholeCluster()) {
			held = append(held, fmt.Sprintf("%s (--at %s)", h.Topic, grammar.FormatTime(h.PointMs)))
		}
	}
	if len(held) > 0 {
		p.warnf("earlier points have records that these topics had lost by this one: %s", grammar.Some(held))
	}
	if p.image, err = p.store.Backup.Image(ctx, p.point); err != nil {
		return nil, err
	}
	if err := p.planTopics(v); err != nil {
		return nil, err
	}
	p.warnOfEarlierGaps()
	if p.Finished = p.Continues && len(p.topicsIn(absent, loading)) == 0; p.Finished {
		p.warnOfLackingSettings(ctx)
		return p, p.checkTime(ctx)
	}
	if !p.Atomic && !o.AllowNonAtomic {
		return nil, fmt.Errorf("an earlier run has chosen the point of %s, which is not atomic; continue with --allow-non-atomic, or delete the restored topics", grammar.FormatTime(p.PointMs))
	}
	for _, step := range []func(context.Context) error{
		p.validateTopics, p.keepDefaults, p.planGaps, p.warnOfRetention, p.planGroups, p.planSettings, p.estimateExpiry,
	} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// estimateExpiry assumes that the source keeps this point for as long as its newest point keeps others.
func (p *Plan) estimateExpiry(ctx context.Context) error {
	if p.store.Own {
		return nil
	}
	newest, err := p.store.Backup.Newest(ctx, p.point)
	if err != nil {
		p.warnf("cannot tell how long the source keeps this point: %v", err)
		return ctx.Err()
	}
	// A hold can end at any time, and an hourly point does not tell when daily ones take over.
	if keptFromMs := max(newest.KeepFromMs, newest.Thinning.BeforeMs); keptFromMs > 0 && len(newest.Holds) == 0 && p.PointMs >= newest.Thinning.BeforeMs {
		p.SafeUntilMs = p.PointMs + newest.ID.TimeMs - keptFromMs
	}
	return nil
}

// checkTime keeps a finished restore from passing for one to a later time.
func (p *Plan) checkTime(ctx context.Context) error {
	if p.options.At.IsZero() {
		return nil
	}
	choice, err := p.store.Choose(ctx, p.options.query())
	if err == nil && choice.Point.ID != p.point.ID {
		return fmt.Errorf("an earlier run has restored the point of %s, and a restore never overwrites a topic; for that of %s, delete the restored topics or use --as",
			grammar.FormatTime(p.PointMs), grammar.FormatTime(choice.Point.ID.TimeMs))
	}
	return err
}

func (p *Plan) choosePoint(ctx context.Context, v *view) error {
	o := &p.options
	node := cmp.Or(o.Node, &config.Config{Remote: o.Bucket})
	stores, err := backups.BucketOf(node).List(ctx, v.storeID)
	if err != nil && !slices.ContainsFunc(stores, func(s backups.Store) bool { return s.Own && s.ID == o.Store }) {
		return err
	}
	// Brokers look for other clusters' stores only at the source URL, if they have one.
	stores = slices.DeleteFunc(stores, func(s backups.Store) bool { return !s.Own && s.URL != cmp.Or(node.Remote.SourceURL, node.Remote.URL) })
	if err := p.findEarlierRun(ctx, v, stores); err != nil || p.Continues {
		return err
	}
	if p.store, err = backups.Select(stores, o.Store); err != nil {
		return err
	}
	choice, err := p.store.Choose(ctx, o.query())
	if err != nil {
		return err
	}
	p.point, p.Skipped, p.Warnings = choice.Point, append(p.Skipped, choice.Skipped...), append(p.Warnings, choice.Warnings...)
	for _, name := range o.Topics {
		p.namesakes = append(p.namesakes, p.store.Namesakes(ctx, p.point.ID, backups.Named(p.point, name))...)
	}
	p.Warnings = append(p.Warnings, p.namesakes...)
	return nil
}

// findEarlierRun takes the point of a topic that the same command could have created.
func (p *Plan) findEarlierRun(ctx context.Context, v *view, stores []backups.Store) error {
	o := &p.options
	for _, name := range slices.Sorted(maps.Keys(v.topics)) {
		origin := v.topics[name].origin
		id, _, err := point.ParseOrigin(origin.Point)
		if err != nil || o.sourceOf(name) == "" || (o.Store != "" && o.Store != origin.Store.String()) || (!o.At.IsZero() && id.Time().After(o.At)) {
			continue
		}
		store, err := backups.Select(stores, origin.Store.String())
		if err != nil || !slices.Contains(store.Points, id) {
			continue // planTopics refuses the topic if it is in the way
		}
		from, err := store.Backup.Read(ctx, id)
		if remote.IsLost(err) {
			continue
		} else if err != nil {
			return err
		}
		if t := from.Topic(origin.Topic.String()); t != nil && t.Name == o.sourceOf(name) {
			if i := slices.IndexFunc(o.Topics, func(other string) bool { return backups.Named(from, other) == nil }); i >= 0 {
				return fmt.Errorf("an earlier run has restored %s from the point of %s, which has no topic %q; restore that separately", name, grammar.FormatTime(id.TimeMs), o.Topics[i])
			}
			p.store, p.point, p.Continues = store, from, true
			ids, err := store.Until(o.At)
			if err == nil && ids[0] != id {
				p.warnf("an earlier run has chosen this point; for a later one, such as that of %s, delete the restored topics first", grammar.FormatTime(ids[0].TimeMs))
			}
			return err
		}
	}
	return nil
}
