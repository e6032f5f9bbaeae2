package remotecheck

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/point"
)

// BackupResult describes the recovery points of a store.
type BackupResult struct {
	Store string `json:"store"`
	// Whole points have all their objects, and Broken ones do not. Expired ones lack only what the
	// brokers were free to delete.
	Whole   int `json:"whole"`
	Broken  int `json:"broken"`
	Expired int `json:"expired"`
	// NewestWholeMs is the time of the newest intact point and atomic, or 0.
	NewestWholeMs int64          `json:"newestWholeMs"`
	Faults        []*BackupFault `json:"faults"` // sorted by key
	// Missing are the spans of time in which points are gone that have neither expired nor been thinned out.
	Missing []point.Loss `json:"missing,omitempty"`
	// Repairing counts the damaged objects that the brokers were asked to replace.
	Repairing int `json:"repairing,omitempty"`
}

// BackupFault is a lost object, with the topics and the times of the points that need it.
type BackupFault struct {
	Lost
	Topics   []string `json:"topics"`
	OldestMs int64    `json:"oldestMs"`
	NewestMs int64    `json:"newestMs"`
}

// Options say what to check.
type Options struct {
	// CRC downloads the objects. Otherwise their sizes are checked.
	CRC bool
	// Topics, unless empty, limits the check to those topics, in the points that have one.
	Topics []string
	// At, unless zero, limits the check of the backup to the newest point up to that time.
	At time.Time
	// Repair asks the brokers to upload the records of damaged data objects again. It needs CRC.
	Repair bool
}

// CheckBackup checks points, which are listed with the newest first.
func CheckBackup(ctx context.Context, b point.Backup, ids []point.ID, o Options) (*BackupResult, error) {
	if !o.At.IsZero() {
		i := slices.IndexFunc(ids, func(id point.ID) bool { return !id.Time().After(o.At) })
		if i < 0 {
			return nil, fmt.Errorf("store %s has no recovery point up to %s", b.ID, grammar.FormatTime(o.At.UnixMilli()))
		}
		ids = ids[i : i+1]
	}
	c := &Points{Backup: b, CRC: o.CRC}
	r, lacking, err := c.checkAll(ctx, ids, o.Topics)
	if err != nil {
		return nil, err
	}
	foundDamage, err := c.checkCollected(ctx)
	if err == nil && foundDamage {
		r, lacking, err = c.checkAll(ctx, ids, o.Topics)
	}
	newest := new(point.Point)
	if err == nil && o.At.IsZero() {
		r.Missing, newest, err = missingPoints(ctx, b)
	}
	if err == nil {
		err = r.confirm(ctx, b, newest, lacking)
	}
	if err == nil && o.Repair {
		err = r.requestRepairs(ctx, b)
	}
	return r, err
}

// checkAll counts the whole points, and returns what the others lack.
func (c *Points) checkAll(ctx context.Context, ids []point.ID, topics []string) (*BackupResult, map[point.ID][]Lost, error) {
	r := &BackupResult{Store: c.Backup.ID.String(), Faults: []*BackupFault{}}
	seen, matched := make(map[string]bool), false
	c.Includes = func(topic string) bool {
		named := slices.Contains(topics, topic)
		seen[topic], matched = true, matched || named
		return named || len(topics) == 0
	}
	lacking := make(map[point.ID][]Lost)
	for _, id := range ids {
		matched = len(topics) == 0
		switch lost, err := c.readAndCheck(ctx, id); {
		case err != nil:
			return nil, nil, err
		case len(lost) > 0:
			lacking[id] = slices.Compact(lost)
		case matched:
			r.Whole++
			if id.Atomic {
				r.NewestWholeMs = max(r.NewestWholeMs, id.TimeMs)
			}
		}
	}
	if i := slices.IndexFunc(topics, func(topic string) bool { return !seen[topic] }); i >= 0 {
		return nil, nil, fmt.Errorf("no readable recovery point of store %s has a topic %q", c.Backup.ID, topics[i])
	}
	return r, lacking, nil
}

// missingPoints returns the losses that no operator has accepted, and the newest point. The brokers keep
// deleting points, so a gap counts only if the newest points before and after the listing agree on it.
func missingPoints(ctx context.Context, b point.Backup) ([]point.Loss, *point.Point, error) {
	before, err := b.Newest(ctx, new(point.Point))
	if err != nil {
		return nil, nil, err
	}
	points, err := b.Points(ctx)
	if err != nil {
		return nil, nil, err
	}
	after, err := b.Newest(ctx, before)
	if err != nil {
		return nil, nil, err
	}
	missing, gaps := slices.DeleteFunc(slices.Clone(after.Losses), func(l point.Loss) bool { return l.Released }), before.Gaps(points)
	for _, gap := range after.Gaps(points) {
		if slices.ContainsFunc(gaps, func(l point.Loss) bool { return l.ToMs == gap.ToMs }) {
			missing = append(missing, gap)
		}
	}
	return missing, after, nil
}

// requestRepairs marks the damaged data objects. The coordinator checks them, and replaces those that
// its newest point has.
func (r *BackupResult) requestRepairs(ctx context.Context, b point.Backup) error {
	for _, f := range r.Faults {
		if f.damaged == "" {
			continue
		}
		if err := b.Store.Put(ctx, b.SuspectKey(f.damaged), objectstore.Bytes(nil)); err != nil {
			return fmt.Errorf("ask the brokers to replace %s: %w", f.Key, err)
		}
		r.Repairing++
	}
	return nil
}

func (c *Points) readAndCheck(ctx context.Context, id point.ID) ([]Lost, error) {
	p, err := c.Backup.Read(ctx, id)
	if err != nil {
		return classify(c.Backup.Key(id), false, err)
	}
	return c.Check(ctx, p)
}

// confirm adds the losses that expiry does not explain. Brokers delete a point before its data
// objects, but may delete its tiered objects first.
func (r *BackupResult) confirm(ctx context.Context, b point.Backup, known *point.Point, lacking map[point.ID][]Lost) error {
	if len(lacking) == 0 {
		return nil
	}
	remaining, err := b.Points(ctx)
	if err != nil {
		return err
	}
	newest, err := b.Newest(ctx, known)
	if err != nil {
		return err
	}
	faults := make(map[string]*BackupFault)
	for _, p := range remaining {
		lost := slices.DeleteFunc(lacking[p.ID], func(l Lost) bool { return l.tiered && p.TimeMs < newest.KeepFromMs })
		r.Broken += min(len(lost), 1)
		for _, l := range lost {
			f := cmp.Or(faults[l.Key], &BackupFault{Lost: l, Topics: []string{}, NewestMs: p.TimeMs})
			if i, has := slices.BinarySearch(f.Topics, l.topic); !has && l.topic != "" {
				f.Topics = slices.Insert(f.Topics, i, l.topic)
			}
			faults[l.Key], f.OldestMs = f, p.TimeMs
		}
	}
	r.Expired = len(lacking) - r.Broken
	for _, key := range slices.Sorted(maps.Keys(faults)) {
		r.Faults = append(r.Faults, faults[key])
	}
	return nil
}
