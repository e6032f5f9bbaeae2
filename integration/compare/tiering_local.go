package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"
)

// limitedDownloads is the download rate of the variant "limited", in bytes a second.
const limitedDownloads = 100 << 20

// besideReader measures the latency of live traffic while a consumer reads from the bucket.
func (b *tiering) besideReader(tg *target, bucket *slowBucket, reading catchUp) error {
	// The clients of another node share only the machine with the reader and the store.
	other, err := b.servers.launch(b.dir, "other-node", kafkaPort, &setup{nodes: 1})
	if err != nil {
		return err
	}
	targets := []*target{tg.as("alone"), tg.as("catch-up"), other, tg.as("limited"), tg.as("hanging")}
	// The reader takes three seconds at full speed, and must outlast the run.
	return b.alternate("local clients beside a remote reader", 2*time.Second, func(variant *target, duration time.Duration) ([]metric, error) {
		if err := limitDownloads(tg, variant.name == "limited"); err != nil {
			return nil, err
		}
		var reader errgroup.Group
		bucket.hanging.Store(variant.name == "hanging")
		if variant.name != "alone" {
			reader.Go(func() error { _, err := reading.run(tg, 0); return err })
		}
		figures, err := b.spawnLiveTraffic(variant, duration)
		bucket.hanging.Store(false)
		return figures, errors.Join(err, limitDownloads(tg, false), reader.Wait())
	}, targets...)
}

func limitDownloads(tg *target, limited bool) error {
	change := kadm.AlterConfig{Op: kadm.DeleteConfig, Name: "remote.log.manager.fetch.max.bytes.per.second"}
	if limited {
		change.Op, change.Value = kadm.SetConfig, new(fmt.Sprint(limitedDownloads))
	}
	return tg.administer(suiteTimeout, func(ctx context.Context, adm *kadm.Client) error {
		return alterError(adm.AlterBrokerConfigs(ctx, []kadm.AlterConfig{change}))
	})
}

// spawnLiveTraffic runs the clients in a process of their own. In this one they would wait for the
// goroutines of the reader and the proxy, and that would count as the server's latency.
func (b *tiering) spawnLiveTraffic(tg *target, duration time.Duration) ([]metric, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	file := filepath.Join(b.dir, "live.json")
	_, err = output(self, "live-traffic", "-target", "klamm="+strings.Join(tg.boot, ","), "-rounds", "1", "-duration", duration.String(), "-json", file)
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var r report
	if err := json.Unmarshal(text, &r); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	var figures []metric
	for _, name := range []string{"end-to-end p50 ms", endToEnd.metric, "send lag p99 ms"} {
		figures = append(figures, metric{name, r.Runs[0].Metrics[name]})
	}
	return figures, nil
}

func runLiveTraffic(args []string) error {
	fs := flagSet("live-traffic", "Runs the live traffic of the command tiering.")
	var c common
	c.add(fs)
	duration := fs.Duration("duration", 2*time.Second, "length of a run")
	if err := parse(fs, args); err != nil {
		return err
	}
	if err := c.targets.resolve(); err != nil {
		return err
	}
	rep := newReport()
	return rep.finish(c.json, alternate(rep, "live traffic", &c, 0, *duration, liveTraffic(1).run))
}
