package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/protocol/batch"
)

// parallelTopics limits the topics whose first batches a plan downloads at a time.
const parallelTopics = 4

// warnOfRetention names the topics that could lose records as soon as they serve.
func (p *Plan) warnOfRetention(ctx context.Context) error {
	topics := p.topicsIn(absent)
	risks := make([][]string, len(topics))
	failures := make([]error, len(topics))
	var reads errgroup.Group
	reads.SetLimit(parallelTopics)
	for i, t := range topics {
		reads.Go(func() error {
			risks[i], failures[i] = p.retentionRisks(ctx, t)
			if remote.IsLost(failures[i]) { // the partition could never be loaded
				return failures[i]
			}
			return ctx.Err()
		})
	}
	if err := reads.Wait(); err != nil {
		return err
	}
	var unsampled []string
	affected := make(map[string][]string)
	for i, t := range topics {
		if failures[i] != nil {
			unsampled = append(unsampled, t.Name)
		}
		for _, risk := range risks[i] {
			affected[risk] = append(affected[risk], t.Name)
		}
	}
	for _, risk := range slices.Sorted(maps.Keys(affected)) {
		p.warnf("%s: %s", grammar.Some(affected[risk]), risk)
	}
	if len(unsampled) > 0 {
		p.warnf("%s: retention.ms was not checked, because the first records could not be read: %v", grammar.Some(unsampled), cmp.Or(failures...))
	}
	return nil
}

func (p *Plan) retentionRisks(ctx context.Context, t *Topic) (risks []string, err error) {
	policy, known := t.effective["cleanup.policy"]
	if !known {
		return []string{"retention was not checked, because that needs DescribeConfigs on the topic"}, nil
	}
	describe := func(name string) string {
		if _, own := t.Configs[name]; own {
			return name + "=" + t.effective[name]
		}
		return "this cluster's default " + name + "=" + t.effective[name]
	}
	if !strings.Contains(policy, "delete") {
		return risks, nil
	}
	for _, name := range []string{"retention.bytes", "retention.ms"} {
		var exceeded bool
		switch limit, invalid := strconv.ParseInt(t.effective[name], 10, 64); {
		case invalid != nil || limit < 0:
		case name == "retention.bytes":
			exceeded = slices.ContainsFunc(t.backup.Partitions, func(p point.Partition) bool { return p.ManifestBytes+point.Bytes(p.Extents) > limit })
		default:
			exceeded, err = p.startsBefore(ctx, t, time.Now().UnixMilli()-limit)
		}
		if exceeded {
			risks = append(risks, fmt.Sprintf("%s can delete restored records at once; --topic-config %s=-1 keeps them", describe(name), name))
		}
	}
	return risks, err
}

var errSampled = errors.New("the first batch was read")

// startsBefore reports whether any partition of a topic begins before a time.
func (p *Plan) startsBefore(ctx context.Context, t *Topic, ms int64) (bool, error) {
	var before atomic.Bool
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(parallelRequests)
	for index := int32(0); int(index) < t.Partitions && !before.Load(); index++ {
		reads.Go(func() (err error) {
			first := func(b batch.Batch) error {
				if b.MaxTimestamp() < 0 && b.RecordCount() == 0 {
					return nil // it fills a gap
				}
				if b.MaxTimestamp() >= 0 && b.MaxTimestamp() < ms {
					before.Store(true)
				}
				return errSampled
			}
			if t.salvaged() {
				_, err = p.store.Backup.Salvage(ctx, t.backup, index, first)
			} else {
				err = p.store.Backup.Batches(ctx, t.backup, index, 0, first)
			}
			if err != nil && !errors.Is(err, errSampled) {
				return fmt.Errorf("read %s-%d: %w", t.Source, index, adviseVerify(err))
			}
			return nil
		})
	}
	err := reads.Wait()
	return before.Load(), err
}

// adviseVerify adds the way on from a missing or damaged object. Other errors suggest no damage.
func adviseVerify(err error) error {
	if !remote.IsLost(err) {
		return err
	}
	return fmt.Errorf("%w; klamm backup verify --crc names the newest intact point, and --accept-missing restores what is intact of this one", err)
}
