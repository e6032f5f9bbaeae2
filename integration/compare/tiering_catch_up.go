package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// catchUp reads a topic that is wholly in remote storage, with the fetch sizes of Java's consumer.
type catchUp struct{ *fetchLoad }

const uploadTimeout = 10 * time.Minute

func newCatchUp(partitions int, volume int64) catchUp {
	l := backlog(1, 1)
	l.partitions, l.volume = partitions, volume
	return catchUp{l}
}

// load fills the topic, and then measures its upload.
func (l catchUp) load(tg *target, _ time.Duration) ([]metric, error) {
	configs := tg.topicConfigs
	tg.topicConfigs = map[string]string{"segment.bytes": configs["segment.bytes"]}
	t, err := l.topicOn(tg)
	tg.topicConfigs = configs
	if err != nil {
		return nil, err
	}
	m := startMeter(tg.pids)
	if err := moveToRemote(tg, t); err != nil {
		return nil, err
	}
	u, err := m.stop()
	return u.metrics(l.volume, t.ends[0]*int64(len(t.ends)), u.wall), err
}

// moveToRemote sets the target's topic configs, and waits until no record of the topic is local.
func moveToRemote(tg *target, t *loadedTopic) error {
	var changes []kadm.AlterConfig
	for name, value := range tg.topicConfigs {
		changes = append(changes, kadm.AlterConfig{Name: name, Value: &value})
	}
	err := tg.administer(uploadTimeout, func(ctx context.Context, adm *kadm.Client) error {
		err := alterError(adm.AlterTopicConfigs(ctx, changes, t.name))
		for remote := 0; err == nil && remote < len(t.ends); time.Sleep(200 * time.Millisecond) {
			var starts kadm.ListedOffsets
			starts, err = adm.ListLocalLogStartOffsets(ctx, t.name)
			remote = 0
			for p, start := range starts[t.name] {
				if start.Offset == t.ends[p] {
					remote++
				}
			}
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("move the topic to remote storage: %w", err)
	}
	return nil
}

func (l catchUp) run(tg *target, _ time.Duration) ([]metric, error) {
	if l.topics[tg] == nil {
		if _, err := l.load(tg, 0); err != nil {
			return nil, err
		}
	}
	t := l.topics[tg]
	fs, err := fetchers(t.topic, 1, l.maxBytes, 500*time.Millisecond, l.timeout)
	if err != nil {
		return nil, err
	}
	defer closeAll(fs)
	f, m := fs[0], startMeter(tg.pids)
	f.responseBytes = 50 << 20
	open := slices.Sorted(maps.Keys(t.ends))
	for progressed := time.Now(); len(open) > 0; {
		before := f.bytes
		if err := f.fetch(open...); err != nil {
			return nil, err
		}
		if f.bytes > before {
			progressed = time.Now()
		} else if time.Since(progressed) > l.timeout {
			return nil, fmt.Errorf("%d partitions make no progress", len(open))
		}
		open = slices.DeleteFunc(open, func(p int32) bool { return f.offsets[p] >= t.ends[p] })
	}
	u, err := m.stop()
	return append(u.metrics(f.bytes, f.records, u.wall), metric{"delivered MiB", mib(f.bytes)}), err
}
