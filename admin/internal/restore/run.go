package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/metadata"
)

// Progress is how far the leaders have come.
type Progress struct {
	Partitions, LoadedPartitions int
	Offsets, LoadedOffsets       int64
	// Errors are those that the leaders report. They keep trying.
	Errors []string

	// obstacles are the other reasons why partitions cannot advance, which are normal for a moment.
	obstacles []string
}

// Run carries out the plan, and returns when all partitions serve.
func (p *Plan) Run(ctx context.Context, report func(Progress)) error {
	if p.point == nil {
		return errors.New("the plan is not from PlanRestore")
	}
	err := p.createTopics(ctx, p.topicsIn(absent), metadata.RestoreLoading, false)
	if err == nil {
		err = p.awaitLoads(ctx, report)
	}
	for _, step := range []func(context.Context) error{p.confirmGaps, p.writePositions, p.addSettings, p.openTopics, p.awaitServing} {
		if err == nil {
			err = step(ctx)
		}
	}
	if err != nil {
		return fmt.Errorf("%w\nthe restore is not finished; run the command again to continue, or delete its topics to give up", err)
	}
	return nil
}

// awaitLoads gives up if some partition has a problem, and none has advanced for the timeout.
func (p *Plan) awaitLoads(ctx context.Context, report func(Progress)) error {
	var last Progress
	for pause, advanced := minPause, time.Now(); ; pause = min(pause*5/4, maxPause) {
		v, err := p.cluster.look(ctx)
		if err == nil {
			err = p.cluster.retry(ctx, func() error { return p.growTopics(ctx, v) })
		}
		if err != nil {
			return err
		}
		var now Progress
		for _, t := range p.Topics {
			p.measure(&now, t, v)
		}
		report(now)
		switch problems := append(now.Errors, now.obstacles...); {
		case now.LoadedPartitions == now.Partitions:
			return nil
		case len(problems) == 0 || now.LoadedPartitions != last.LoadedPartitions || now.LoadedOffsets != last.LoadedOffsets:
			last, advanced = now, time.Now()
		case time.Since(advanced) > p.cluster.Timeout && len(now.Errors) > 0 && !p.options.AcceptMissing:
			return fmt.Errorf("no partition has advanced for %v: %s\nif objects of the backup are missing or damaged, delete their topics, and add --accept-missing or --skip-topic",
				p.cluster.Timeout, termsafe.Line(grammar.Some(problems)))
		case time.Since(advanced) > p.cluster.Timeout:
			return fmt.Errorf("no partition has advanced for %v: %s", p.cluster.Timeout, termsafe.Line(grammar.Some(problems)))
		}
		if !wait.Sleep(ctx, pause) {
			return ctx.Err()
		}
	}
}

// measure adds a topic to the progress.
func (p *Plan) measure(sum *Progress, t *Topic, v *view) {
	sum.Partitions += t.Partitions
	sum.Offsets += t.Offsets
	e := v.topics[t.Name]
	if e == nil || !p.recognize(t, e) {
		sum.obstacles = append(sum.obstacles, fmt.Sprintf("topic %q was deleted, or another client has created it", t.Name))
		return
	}
	t.loadedGaps = make(map[int32][]point.Gap)
	for _, current := range e.Partitions {
		if current.Partition < 0 || int(current.Partition) >= t.Partitions {
			continue
		}
		source, l := t.backup.Partitions[current.Partition], e.loads[current.Partition]
		switch {
		case t.State == serving || (l.Loaded && l.LeaderEpoch == current.LeaderEpoch):
			sum.LoadedPartitions, l.LogEndOffset = sum.LoadedPartitions+1, source.End
			if l.ListsGaps && t.salvaged() {
				t.loadedGaps[current.Partition] = l.Gaps
			}
		case v.reports[current.Leader] == nil:
			sum.obstacles = append(sum.obstacles, fmt.Sprintf("%s-%d has no leader that responds", t.Name, current.Partition))
		case l.Error != "":
			sum.Errors = append(sum.Errors, fmt.Sprintf("%s-%d on broker %d: %s", t.Name, current.Partition, current.Leader, l.Error))
		}
		sum.LoadedOffsets += min(max(l.LogEndOffset, source.Start), source.End) - source.Start
	}
}

// awaitServing asks for the end offsets, as a consumer does.
func (p *Plan) awaitServing(ctx context.Context) error {
	return inChunks(ctx, p.cluster, p.Topics, func(ctx context.Context, topics []*Topic) error {
		req := kmsg.NewPtrListOffsetsRequest()
		for _, t := range topics {
			entry := kmsg.ListOffsetsRequestTopic{Topic: t.Name}
			for index := range int32(t.Partitions) {
				entry.Partitions = append(entry.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: index, CurrentLeaderEpoch: -1, Timestamp: -1})
			}
			req.Topics, t.State = append(req.Topics, entry), serving
		}
		resp, err := req.RequestWith(ctx, p.cluster)
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			for _, r := range t.Partitions {
				err = cmp.Or(err, p.cluster.refused(r.ErrorCode, nil, "%s-%d does not serve", t.Topic, r.Partition))
			}
		}
		return err
	})
}
