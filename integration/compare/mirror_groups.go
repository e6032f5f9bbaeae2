package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"
)

// The offsets of every group when the mirror is created, and just before the promotion.
const firstGroupOffset, finalGroupOffset = 1, 2

// promotionWithGroups measures a promotion that has to write a new offset for every group.
func (m *mirroring) promotionWithGroups() error {
	if err := m.startClusters(3, nil); err != nil {
		return err
	}
	name := fmt.Sprintf("1,000 partitions with %d groups become writable", m.groups)
	return m.alternate(name, 0, func(tg *target, _ time.Duration) ([]metric, error) {
		t, err := m.mirrorWithGroups(1000, m.groups, tg)
		if err != nil {
			return nil, err
		}
		if err := t.commitGroups(m.origin, m.groups, finalGroupOffset); err != nil {
			return nil, err
		}
		began := time.Now()
		if err := m.command(tg, "promote", "--all", "--yes", "--source-config", m.sourceFile()); err != nil {
			return nil, err
		}
		figures := []metric{{"writable s", time.Since(began).Seconds()}}
		err = t.checkGroups(tg, m.groups, finalGroupOffset)
		return figures, errors.Join(err, m.command(tg, "delete", "--yes"), t.remove(m.origin, tg))
	}, m.standby.as("promote"))
}

// mirrorWithGroups mirrors a new topic, and waits until the standbys have the offsets of its groups.
func (m *mirroring) mirrorWithGroups(partitions, groups int, standbys ...*target) (*copiedTopic, error) {
	t, err := newCopiedTopic(m.origin, partitions)
	if err != nil {
		return nil, err
	}
	batch, records := fullBatch(1<<10, 100)
	if t.ends, err = preload(t.original, batch, records, 0, suiteTimeout); err != nil {
		return nil, err
	}
	if err := t.commitGroups(m.origin, groups, firstGroupOffset); err != nil {
		return nil, err
	}
	for _, tg := range standbys {
		if err := m.createMirror(tg, t); err != nil {
			return nil, err
		}
		for deadline := time.Now().Add(copyTimeout); ; time.Sleep(time.Second) {
			err := t.checkGroups(tg, groups, firstGroupOffset)
			if err == nil {
				break
			}
			if time.Now().After(deadline) {
				return nil, err
			}
		}
	}
	return t, nil
}

// groupRequest sends a request about a group and the one partition that it reads.
type groupRequest func(ctx context.Context, adm *kadm.Client, group string, partition int32) error

// forEachGroup sends a request for each group, several at a time, until one fails.
func (t *copiedTopic) forEachGroup(tg *target, groups int, send groupRequest) error {
	return tg.administer(copyTimeout, func(ctx context.Context, adm *kadm.Client) error {
		running, ctx := errgroup.WithContext(ctx)
		running.SetLimit(32)
		for i := range groups {
			running.Go(func() error {
				if err := ctx.Err(); err != nil {
					return err
				}
				return send(ctx, adm, fmt.Sprint("group-", i), int32(i%len(t.ends)))
			})
		}
		return running.Wait()
	})
}

func (t *copiedTopic) commitGroups(tg *target, groups int, offset int64) error {
	return t.forEachGroup(tg, groups, func(ctx context.Context, adm *kadm.Client, group string, partition int32) error {
		var offsets kadm.Offsets
		offsets.AddOffset(t.original.name, partition, offset, -1)
		return adm.CommitAllOffsets(ctx, group, offsets)
	})
}

func (t *copiedTopic) checkGroups(tg *target, groups int, want int64) error {
	return t.forEachGroup(tg, groups, func(ctx context.Context, adm *kadm.Client, group string, partition int32) error {
		offsets, err := adm.FetchOffsets(ctx, group)
		if err != nil {
			return err
		}
		if got, _ := offsets.Lookup(t.original.name, partition); got.At != want {
			return fmt.Errorf("%s is at offset %d of partition %d, want %d", group, got.At, partition, want)
		}
		return nil
	})
}
