package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/integration/internal/linux"
)

// laggingLoad runs live traffic beside a consumer that reads an old topic from disk.
type laggingLoad struct {
	live    tailLoad
	backlog *fetchLoad
}

func (l laggingLoad) run(tg *target, duration time.Duration) ([]metric, error) {
	t, err := l.backlog.topicOn(tg)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	var reader errgroup.Group
	var rates []float64
	reader.Go(func() error {
		for ctx.Err() == nil {
			if err := evictTopic(tg.dir, t.name); err != nil {
				return err
			}
			figures, err := l.backlog.run(tg, 0)
			if err != nil {
				return err
			}
			rates = append(rates, valueOf(figures, "MiB/s"))
		}
		return nil
	})
	figures, err := l.live.run(tg, duration)
	stop()
	if err := errors.Join(err, reader.Wait()); err != nil {
		return nil, err
	}
	return append(figures, metric{"lagging MiB/s", median(rates)}), nil
}

// evictTopic removes a topic's segments, which must be synced, from the page cache.
func evictTopic(dir, topic string) error {
	found := false
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error { // other topics come and go
		if !strings.Contains(path, topic) || filepath.Ext(path) != ".log" {
			return nil
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		found = true
		return linux.Evict(f)
	})
	if err == nil && !found {
		return fmt.Errorf("%s has no segment of topic %s", dir, topic)
	}
	return err
}
