package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/inspect"
)

// parseMoment takes "" for now.
func parseMoment(text string) (inspect.At, error) {
	at, err := inspect.ParseAt(cmp.Or(strings.TrimSpace(text), "now"))
	if err != nil {
		return at, badRequestf("%v", err)
	}
	return at, nil
}

// imageAt returns the state at a moment. It is empty before the cluster's first record.
func (c *Console) imageAt(ctx context.Context, t *inspect.Timeline, moment string) (*metadata.Image, error) {
	if moment == "empty" {
		return metadata.Empty(), nil
	}
	at, err := parseMoment(moment)
	if err != nil {
		return nil, err
	}
	img, err := t.Image(at)
	if errors.Is(err, inspect.ErrBeforeTimeline) {
		err = c.cfg.MetadataLog.ReadMetadataLog(ctx, func(src inspect.Source) (err error) {
			img, err = inspect.ReadImage(src, at)
			return err
		})
	}
	return img, err
}

type statePage struct {
	Image *metadata.Image
	// Previous and Next are the offsets of the neighbouring states, or -1.
	Previous, Next      int64
	Step                *shownStep // that led to the state, if the timeline has it
	Brokers             []*metadata.Broker
	Partitions, Offline int
	UnderReplicated     int
	// The parameter view selects one of the tables.
	PartitionTable paged[statePartition]
	SettingTable   paged[inspect.Change]
}

type statePartition struct {
	Topic string
	*metadata.Partition
}

func (c *Console) state(ctx context.Context, q query) (any, error) {
	t, err := c.currentTimeline(ctx)
	if err != nil {
		return nil, err
	}
	img, err := c.imageAt(ctx, t, q.Get("at"))
	if err != nil {
		return nil, err
	}
	p := statePage{Image: img, Brokers: slices.Collect(img.Brokers())}
	p.locate(t.Steps)
	matches := q.filter()
	var rows []statePartition
	for topic := range img.Topics() {
		for part := range topic.Partitions() {
			impaired := part.Leader < 0 || len(part.ISR) < len(part.Replicas)
			if p.Partitions++; part.Leader < 0 {
				p.Offline++
			} else if impaired {
				p.UnderReplicated++
			}
			if matches(fmt.Sprintf("%s-%d", topic.Name, part.ID)) && (impaired || !q.Has("impaired")) {
				rows = append(rows, statePartition{topic.Name, part})
			}
		}
	}
	p.PartitionTable = paginate(q, rows)
	if q.Get("view") == "settings" {
		p.SettingTable = paginate(q, matching(q, inspect.Settings(img)))
	}
	return p, nil
}

// locate finds the state among the steps.
func (p *statePage) locate(steps []inspect.Step) {
	p.Previous, p.Next = -1, -1
	for _, s := range steps {
		if s.Last > p.Image.Offset() {
			p.Next = s.Last
			break
		}
		if p.Step != nil && p.Step.Last < s.Last {
			p.Previous = p.Step.Last
		}
		p.Step = &shownStep{Step: s}
	}
	if p.Step != nil {
		p.Step.Category, p.Step.Headline = p.Step.Summary(nil)
	}
}

func matching(q query, changes []inspect.Change) []inspect.Change {
	matches := q.filter()
	return slices.DeleteFunc(changes, func(c inspect.Change) bool { return !matches(c.Path, c.From, c.To) })
}

type diffPage struct {
	From, To                *metadata.Image
	Added, Removed, Changed int
	Table                   paged[inspect.Change]
}

func (c *Console) diff(ctx context.Context, q query) (any, error) {
	t, err := c.currentTimeline(ctx)
	if err != nil {
		return nil, err
	}
	var p diffPage
	if p.From, err = c.imageAt(ctx, t, cmp.Or(q.Get("from"), "5m")); err != nil {
		return nil, err
	}
	if p.To, err = c.imageAt(ctx, t, q.Get("to")); err != nil {
		return nil, err
	}
	changes := inspect.Diff(p.From, p.To)
	for _, change := range changes {
		switch {
		case change.From == "":
			p.Added++
		case change.To == "":
			p.Removed++
		default:
			p.Changed++
		}
	}
	p.Table = paginate(q, matching(q, changes))
	return p, nil
}

type explainPage struct {
	*inspect.Explanation
	Table paged[inspect.PartitionExplanation]
}

func (c *Console) explain(ctx context.Context, q query) (any, error) {
	candidates, err := inspect.ParseTopicOrPartition(q.Get("name"))
	if err != nil {
		return nil, badRequestf("%v", err)
	}
	at, err := parseMoment(q.Get("at"))
	if err != nil {
		return nil, err
	}
	t, err := c.currentTimeline(ctx)
	if err != nil {
		return nil, err
	}
	e, err := t.Explain(at, candidates...)
	if errors.Is(err, inspect.ErrBeforeTimeline) {
		err = c.cfg.MetadataLog.ReadMetadataLog(ctx, func(src inspect.Source) (err error) {
			e, err = inspect.ReadExplanation(src, at, candidates...)
			return err
		})
	} else if err != nil {
		err = notFoundf("%v", err)
	}
	if err != nil {
		return nil, err
	}
	return explainPage{e, paginate(q, e.Partitions)}, nil
}
