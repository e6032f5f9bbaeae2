package mirror

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// A topic's first copy ends once it has stable records up to some ends of the source. These must stand still, because
// a topic with overlapping transactions, or one that always lags, never has the newest. They should also be recent,
// because the offsets of all groups wait for the topic from then on. So the copy runs in laps: it takes new ends
// after each long lap, for as long as the laps get shorter.

// shortLap is a lag for which the group offsets can wait.
const shortLap = 15 * time.Second

// lap is the way of a first copy to one set of ends.
type lap struct {
	ends  []int64
	began time.Time
	// previous is how long the lap before has taken, or 0.
	previous time.Duration
	// isLast is set once the logs have reached the ends, and no further lap follows.
	isLast bool
	// reason is what the copy has been waiting for since reasonSince. It has offsets, so any progress changes it.
	reason      string
	reasonSince time.Time
}

// advance begins the next lap if one is due. hasReached tells whether the logs have the records up to the lap's ends.
func (l *lap) advance(now time.Time, hasReached bool, newest []int64) {
	if !hasReached || l.isLast {
		return
	}
	took := now.Sub(l.began)
	isGaining := l.previous == 0 || took < l.previous*9/10
	if took > shortLap && isGaining && newest != nil {
		*l = lap{ends: newest, began: now, previous: took}
	} else {
		l.isLast = true
	}
}

// continueFirstCopies ends the first copies that have got far enough, and reports those that make no progress.
func (s *syncer) continueFirstCopies(ctx context.Context, img *metadata.Image, topics []copiedTopic, ends sourceEnds, leaders leaderReports) error {
	now, laps := time.Now(), make(map[protocol.UUID]*lap)
	var ended []mirrorstate.TopicChange
	var stalled []mirrorstate.Problem
	for _, t := range topics {
		l := s.laps[t.ID]
		if l == nil || ends.hasLost(t.Name, l.ends) {
			l = &lap{ends: ends.byTopic[t.Name], began: now}
		}
		if l.ends == nil {
			continue // its partitions report why
		}
		laps[t.ID] = l
		l.advance(now, hasReached(img, t.Name, l.ends, leaders), ends.byTopic[t.Name])
		switch reason := whyBehind(img, t.Name, t.state, l.ends, leaders); {
		case reason == "":
			ended = append(ended, mirrorstate.TopicChange{ID: t.ID.String(), CaughtUp: true})
		case reason != l.reason:
			l.reason, l.reasonSince = reason, now
		case now.Sub(l.reasonSince) >= waitingGrace:
			stalled = append(stalled, mirrorstate.Problem{Topic: t.Name, Text: fmt.Sprintf(
				"the first copy of %s has made no progress for %v, so its group offsets are not copied: %s", t.Name, now.Sub(l.reasonSince).Round(time.Second), reason)})
		}
	}
	s.laps = laps
	s.update(func(f *findings) { f.stalledCopies = stalled })
	var failed firstError
	for changes := range slices.Chunk(ended, mirrorstate.MaxChangeItems) {
		failed.add(s.change(ctx, changes...))
	}
	return failed.err
}

func hasReached(img *metadata.Image, topic string, ends []int64, leaders leaderReports) bool {
	for index, end := range ends {
		tp := protocol.TopicPartition{Topic: topic, Partition: int32(index)}
		if leaders[tp].LogEndOffset < end && mirrorstate.Stopped.Of(img, topic, tp.Partition) == "" {
			return false
		}
	}
	return true
}
