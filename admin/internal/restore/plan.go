package restore

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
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
	// Store is needed if the bucket has several.
	Store string
	// At is the latest time of the point, unless it is zero.
	At             time.Time
	AllowNonAtomic bool
	// Topic selects one topic in place of the whole cluster, and As renames it.
	Topic, As string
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
	return !protocol.IsInternalTopic(topic) && (o.Topic == "" || o.Topic == topic)
}

func (o *Options) query() backups.Query {
	return backups.Query{At: o.At, Topic: o.Topic, AllowNonAtomic: o.AllowNonAtomic, Needs: func(topic string) bool {
		return o.selects(topic) || !o.SkipGroups && (topic == protocol.OffsetsTopic || topic == protocol.ShareGroupStateTopic)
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
	// Settings is empty for a single topic.
	Settings    []Setting `json:"settings"`
	NotRestored []string  `json:"notRestored"`
	Warnings    []string  `json:"warnings"`

	cluster Cluster
	options Options
	store   backups.Store
	point   *point.Point
	image   *metadata.Image
}

func (p *Plan) warnf(format string, args ...any) {
	p.Warnings = append(p.Warnings, fmt.Sprintf(format, args...))
}

func (p *Plan) omitf(format string, args ...any) {
	p.NotRestored = append(p.NotRestored, fmt.Sprintf(format, args...))
}

// some joins the first few names.
func some(names []string) string {
	const limit = 10
	if len(names) > limit {
		return fmt.Sprintf("%s and %d more", some(names[:limit]), len(names)-limit)
	}
	return strings.Join(names, ", ")
}

// NewPlan chooses the point, and checks that the cluster can take it. It changes nothing.
func NewPlan(ctx context.Context, c Cluster, o Options) (*Plan, error) {
	if protocol.IsInternalTopic(o.Topic) {
		return nil, fmt.Errorf("the internal topic %s cannot be restored; the groups' positions come back with the topics that they read", o.Topic)
	}
	v, err := c.look(ctx)
	if err == nil {
		err = v.checkBrokers()
	}
	if err != nil {
		return nil, err
	}
	p := &Plan{
		Skipped: []string{}, Topics: []*Topic{}, Groups: []*Group{}, Settings: []Setting{}, NotRestored: []string{}, Warnings: []string{},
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
		if !h.Vanished && o.query().Needs(h.Topic) || h.Vanished && o.Topic == "" {
			held = append(held, fmt.Sprintf("%s (--at %s)", h.Topic, grammar.FormatTime(h.PointMs)))
		}
	}
	if len(held) > 0 {
		p.warnf("earlier points have records that these topics had lost by this one: %s", some(held))
	}
	if p.image, err = p.store.Backup.Image(ctx, p.point); err != nil {
		return nil, err
	}
	if err := p.planTopics(v); err != nil {
		return nil, err
	}
	if p.Finished = p.Continues && len(p.topicsIn(absent, loading)) == 0; p.Finished {
		p.warnOfLackingSettings(ctx)
		return p, p.checkTime(ctx)
	}
	if !p.Atomic && !o.AllowNonAtomic {
		return nil, fmt.Errorf("an earlier run has chosen the point of %s, which is not atomic; continue with --allow-non-atomic, or delete the restored topics", grammar.FormatTime(p.PointMs))
	}
	for _, step := range []func(context.Context) error{p.validateTopics, p.warnOfRetention, p.planGroups, p.planSettings} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	return p, nil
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
	stores, err := backups.List(ctx, o.Bucket, v.storeID)
	if err != nil && !slices.ContainsFunc(stores, func(s backups.Store) bool { return s.Own && s.ID == o.Store }) {
		return err
	}
	// Brokers look for other clusters' stores only at the source URL, if they have one.
	stores = slices.DeleteFunc(stores, func(s backups.Store) bool { return !s.Own && s.URL != cmp.Or(o.Bucket.SourceURL, o.Bucket.URL) })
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
	if p.point, p.Skipped = choice.Point, append(p.Skipped, choice.Skipped...); o.Topic != "" {
		p.Warnings = append(p.Warnings, p.store.Namesakes(ctx, p.point.ID, backups.Named(p.point, o.Topic))...)
	}
	return nil
}

// findEarlierRun takes the point of a topic that the same command could have created.
func (p *Plan) findEarlierRun(ctx context.Context, v *view, stores []backups.Store) error {
	o := &p.options
	for _, name := range slices.Sorted(maps.Keys(v.topics)) {
		origin := v.topics[name].origin
		id, err := point.ParseID(origin.Point)
		if err != nil || name != cmp.Or(o.As, o.Topic, name) || o.Store != "" && o.Store != origin.Store.String() || !o.At.IsZero() && id.Time().After(o.At) {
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
		if t := from.Topic(origin.Topic.String()); t != nil && t.Name == cmp.Or(o.Topic, name) {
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
