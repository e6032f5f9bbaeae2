package fetcher

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/logfile/logstart"
	"github.com/klamm/klamm/protocol"
)

// confirmStarts compares the log start offsets that Kafka or an earlier release has left with the
// leader's. That must precede the first fetch, which can get a replica into the ISR, and from there
// elected, before its response shows that the replica lacks its first records. It returns the targets
// that may fetch now, and only errors of the connection.
func (f *fetcher) confirmStarts(targets []target) ([]target, error) {
	var due []target
	for _, w := range targets {
		w.startChecked = w.startChecked || unconfirmedStart(w.partition) == nil
		if !w.startChecked {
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
	result, err := f.request(f.listOffsetsRequest(replica.EarliestTimestamp, due...), f.pool.cfg.Timeout)
	if err != nil {
		return nil, err
	}
	resp, ok := result.(*kmsg.ListOffsetsResponse)
	if !ok {
		return nil, errors.New("expected a ListOffsets response")
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if w, ok := asked[protocol.TopicPartition{Topic: t.Topic, Partition: p.Partition}]; ok {
				f.confirmStart(w, p)
			}
		}
	}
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
	switch log := unconfirmedStart(w.partition); {
	case log == nil, f.denials.Check(f.log, kmsg.ListOffsets, code):
		w.startChecked = true // a fetch response has the offset too
	case code != protocol.None:
		f.failed(w, code)
	default:
		err := log.Confirm(result.Offset)
		w.startChecked = err == nil
		f.handleResult(w, err)
	}
}

// unconfirmedStart returns the log of a replica if its start offset awaits the comparison, or nil.
func unconfirmedStart(p *replica.Partition) logstart.Log {
	disk := p.TierState().Log
	if disk == nil {
		return nil
	}
	if _, confirmed := logstart.Of(disk).Decided(); confirmed {
		return nil
	}
	return logstart.Of(disk)
}
