package fetcher

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// confirmStarts compares the log start offsets that no leader has confirmed with the
// leader's. That must precede the first fetch, which can get a replica into the ISR, and from there
// elected, before its response shows that the replica lacks its first records. It returns the targets
// that may fetch now, and only errors of the connection.
func (f *fetcher) confirmStarts(targets []target) ([]target, error) {
	var due []target
	for _, w := range targets {
		if w.checkedStart == w.at.LogStartOffset {
			continue
		}
		if _, pending := pendingComparison(w); pending == storage.StartConfirmed {
			w.checkedStart = w.at.LogStartOffset
		} else {
			due = append(due, w)
		}
	}
	if len(due) == 0 {
		return targets, nil
	}
	asked := make(map[protocol.TopicPartition]target, len(due))
	for _, w := range due {
		asked[w.partition.TopicPartition()] = w
	}
	result, err := f.request(f.listOffsetsRequest(comparedOffset, due...), f.pool.cfg.Timeout)
	if err != nil {
		return nil, err
	}
	resp, ok := result.(*kmsg.ListOffsetsResponse)
	if !ok {
		return nil, errors.New("expected a ListOffsets response")
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if w, ok := asked[protocol.TopicPartition{Topic: t.Topic, Partition: p.Partition}]; ok && !f.hasLeft(w.key) {
				f.confirmStart(w, p)
			}
		}
	}
	f.awaitJobs()
	// Their positions may have changed, or a repair may be due.
	return slices.DeleteFunc(targets, func(w target) bool {
		_, held := asked[w.partition.TopicPartition()]
		if held {
			f.enqueue(w.entry)
		}
		return held
	}), nil
}

func (f *fetcher) confirmStart(w target, result kmsg.ListOffsetsResponseTopicPartition) {
	code := protocol.Error(result.ErrorCode)
	switch log, pending := pendingComparison(w); {
	case pending == storage.StartConfirmed, f.denials.Check(f.log, kmsg.ListOffsets, code):
		w.checkedStart = w.at.LogStartOffset // a fetch response has the leader's start offset too
	case code != protocol.None:
		f.failed(w, code)
	default:
		f.startJob(w, func() error { return log.Confirm(result.Offset) })
	}
}

// pendingComparison returns a replica's log, and the comparison that its start offset awaits.
func pendingComparison(w target) (storage.StartControl, storage.StartComparison) {
	disk := w.partition.TierState().Log
	if disk == nil {
		return storage.StartControl{}, storage.StartConfirmed
	}
	log := disk.StartControl()
	_, pending := log.Decided()
	return log, pending
}

// comparedOffset returns which of the leader's offsets a replica's start offset is compared with.
func comparedOffset(w target) int64 {
	if _, pending := pendingComparison(w); pending == storage.CompareWithLeaderLocalStart {
		return replica.EarliestLocal
	}
	return replica.EarliestTimestamp
}
