package remotecheck

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/klamm/klamm/internal/remote"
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
	// NewestWholeMs is the time of the newest point that is whole and atomic, or 0.
	NewestWholeMs int64          `json:"newestWholeMs"`
	Faults        []*BackupFault `json:"faults"` // sorted by key
}

// BackupFault is a lost object, with the topics and the times of the points that need it.
type BackupFault struct {
	Lost
	Topics   []string `json:"topics"`
	OldestMs int64    `json:"oldestMs"`
	NewestMs int64    `json:"newestMs"`
}

// CheckBackup checks points, the newest first. With topics, it checks only those, in the points that have one.
func CheckBackup(ctx context.Context, b point.Backup, ids []point.ID, crc bool, topics []string) (*BackupResult, error) {
	r := &BackupResult{Store: b.ID.String(), Faults: []*BackupFault{}}
	seen, matched := make(map[string]bool), false
	c := &Points{Backup: b, CRC: crc, Includes: func(topic string) bool {
		named := slices.Contains(topics, topic)
		seen[topic], matched = true, matched || named
		return named || len(topics) == 0
	}}
	lacking := make(map[point.ID][]Lost)
	for _, id := range ids {
		matched = len(topics) == 0
		switch lost, err := c.readAndCheck(ctx, id); {
		case err != nil:
			return nil, err
		case len(lost) > 0:
			lacking[id] = slices.Compact(lost)
		case matched:
			if r.Whole++; id.Atomic {
				r.NewestWholeMs = max(r.NewestWholeMs, id.TimeMs)
			}
		}
	}
	if i := slices.IndexFunc(topics, func(topic string) bool { return !seen[topic] }); i >= 0 {
		return nil, fmt.Errorf("no readable recovery point of store %s has a topic %q", b.ID, topics[i])
	}
	return r, r.confirm(ctx, b, lacking)
}

func (c *Points) readAndCheck(ctx context.Context, id point.ID) ([]Lost, error) {
	var p *point.Point
	err := retry(ctx, remote.IsLost, func() (err error) {
		p, err = c.Backup.Read(ctx, id)
		return err
	})
	if err != nil {
		return classify(c.Backup.Key(id), false, err)
	}
	return c.Check(ctx, p)
}

// confirm adds the losses that expiry does not explain. Brokers delete a point before its data
// objects, but may delete its tiered objects first.
func (r *BackupResult) confirm(ctx context.Context, b point.Backup, lacking map[point.ID][]Lost) error {
	if len(lacking) == 0 {
		return nil
	}
	remaining, err := b.Points(ctx)
	if err != nil {
		return err
	}
	newest, err := b.Newest(ctx, new(point.Point))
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
