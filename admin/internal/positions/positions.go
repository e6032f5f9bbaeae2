// Package positions computes the groups' positions at a recovery point, from the batches of
// __consumer_offsets and __share_group_state. Both have Kafka's formats.
package positions

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// parallelReads limits the partitions that are read at a time.
const parallelReads = 8

// Position is a committed offset, or the start offset of a share partition.
type Position struct {
	Group string
	Share bool
	// Topic is the name in the backup.
	Topic     string
	Partition int32
	Offset    int64
	Metadata  string

	age clusterstate.CommitAge
}

// OffsetIn returns the offset that a coordinator with the point's metadata would serve. That is lower if
// an unclean election has given the offsets before it to other records.
func (p Position) OffsetIn(img *metadata.Image) int64 {
	return p.age.Lower(p.Offset, img.UncleanElections(protocol.TopicPartition{Topic: p.Topic, Partition: p.Partition}))
}

// replayer holds the state of one partition of an internal topic.
type replayer interface {
	replay(batch.Batch, batch.Record) error
	// finish decides the open transactions, and returns the positions.
	finish(commits func(producerID int64) bool) []Position
}

// Read returns the positions in some topics of a point, sorted by group, topic and partition. It
// skips the records that it cannot decode, as a coordinator does, and warns of them.
func Read(ctx context.Context, b point.Backup, p *point.Point, topics []*point.Topic) (all []Position, warnings []string, _ error) {
	return read(ctx, p, topics, func(ctx context.Context, t *point.Topic, index int32, each func(batch.Batch) error) error {
		return b.Batches(ctx, t, index, 0, each)
	})
}

// Salvage is Read, but continues after missing and damaged objects, and also returns their offsets.
func Salvage(ctx context.Context, b point.Backup, p *point.Point, topics []*point.Topic) (all []Position, warnings []string, gaps []point.Gap, err error) {
	var mu sync.Mutex
	all, warnings, err = read(ctx, p, topics, func(ctx context.Context, t *point.Topic, index int32, each func(batch.Batch) error) error {
		found, err := b.Salvage(ctx, t, index, each)
		mu.Lock()
		defer mu.Unlock()
		gaps = append(gaps, found...)
		return err
	})
	slices.SortStableFunc(gaps, func(a, b point.Gap) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return all, warnings, gaps, err
}

// source passes the batches of a partition to each.
type source func(ctx context.Context, t *point.Topic, index int32, each func(batch.Batch) error) error

func read(ctx context.Context, p *point.Point, topics []*point.Topic, from source) (all []Position, warnings []string, _ error) {
	ids, names := make(map[string]protocol.UUID), make(map[protocol.UUID]string)
	for _, t := range topics {
		ids[t.Name], names[t.UUID()] = t.UUID(), t.Name
	}
	replayers := map[string]func() replayer{
		protocol.OffsetsTopic:         func() replayer { return newOffsets(ids) },
		protocol.ShareGroupStateTopic: func() replayer { return newShares(names) },
	}
	var mu sync.Mutex
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(parallelReads)
	for _, t := range p.Topics {
		if replayers[t.Name] == nil {
			continue
		}
		for index, partition := range t.Partitions {
			reads.Go(func() error {
				r := replayers[t.Name]()
				skipped, err := replayPartition(ctx, from, &t, int32(index), r)
				if err != nil {
					return fmt.Errorf("read %s-%d: %w", t.Name, index, err)
				}
				mu.Lock()
				defer mu.Unlock()
				all = append(all, r.finish(func(id int64) bool { return p.Commits(partition, id) })...)
				if skipped > 0 {
					warnings = append(warnings, fmt.Sprintf("%d record(s) of %s-%d cannot be decoded, so a group may get an earlier position or none", skipped, t.Name, index))
				}
				return nil
			})
		}
	}
	err := reads.Wait()
	slices.Sort(warnings)
	slices.SortFunc(all, func(a, b Position) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return all, warnings, err
}

func replayPartition(ctx context.Context, from source, t *point.Topic, index int32, r replayer) (skipped int, err error) {
	err = from(ctx, t, index, func(b batch.Batch) error {
		return b.Each(func(rec batch.Record) error {
			if b.BaseOffset()+int64(rec.OffsetDelta) >= t.Partitions[index].Start && r.replay(b, rec) != nil {
				skipped++
			}
			return nil
		})
	})
	return skipped, err
}
