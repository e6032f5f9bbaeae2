package fetcher

import (
	"errors"
	"fmt"
	"slices"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// handleResponse applies a response to each partition in it. It returns only errors of the
// connection, and handles those of a partition itself.
func (f *fetcher) handleResponse(resp *kmsg.FetchResponse, requested map[key]*entry) error {
	defer f.awaitJobs()
	// These need another request, so they come last: the next request reuses the memory of the
	// records.
	var later []func() error
	for i := range resp.Topics {
		t := &resp.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			e := requested[key{t.TopicID, p.Partition}]
			if e == nil {
				return fmt.Errorf("response contains partition %d of topic %x, which was not requested", p.Partition, t.TopicID)
			}
			if f.hasLeft(e.key) {
				continue
			}
			w, logStart := target{e, e.at}, p.LogStartOffset
			switch protocol.Error(p.ErrorCode) {
			case protocol.ErrOffsetOutOfRange:
				later = append(later, func() error { return f.outOfRange(w) })
			case protocol.ErrOffsetMovedToTieredStorage:
				later = append(later, func() error { return f.movedToTier(w, logStart) })
			default:
				f.handlePartition(w, p)
			}
			f.enqueue(e)
		}
	}
	for _, handle := range later {
		if err := handle(); err != nil {
			return err
		}
	}
	return nil
}

func (f *fetcher) handlePartition(w target, p *kmsg.FetchResponseTopicPartition) {
	f.noteRecords(w, len(p.RecordBatches))
	switch code := protocol.Error(p.ErrorCode); {
	case code != protocol.None:
		f.failed(w, code)
	case p.DivergingEpoch.EndOffset >= 0:
		f.startTruncation(w, protocol.LeaderEpoch(p.DivergingEpoch.Epoch), p.DivergingEpoch.EndOffset)
	default:
		f.append(w, p)
	}
}

func (f *fetcher) startTruncation(w target, epoch protocol.LeaderEpoch, end int64) {
	f.startJob(w, func() error { return w.partition.Truncate(w.at, epoch, end) })
}

func (f *fetcher) append(w target, p *kmsg.FetchResponseTopicPartition) {
	records, err := batch.WholeStored(p.RecordBatches)
	if err != nil {
		f.handleResult(w, err)
		return
	}
	w.synced = w.synced && len(records) == 0 && p.LogStartOffset <= w.at.LogStartOffset
	w.at.FetchBytes = f.pool.cfg.PartitionBytes
	err = w.partition.TryAppendAsFollower(w.at, records, p.HighWatermark, p.LogStartOffset)
	if errors.Is(err, replica.ErrRewriting) {
		partition, at, kept, highWatermark, logStart := w.partition, w.at, slices.Clone(records), p.HighWatermark, p.LogStartOffset
		f.startJob(w, func() error { return partition.AppendAsFollower(at, kept, highWatermark, logStart) })
		return
	}
	f.handleResult(w, err)
}

// handleResult handles the result of applying a response to a replica. If the position was stale,
// the next fetch uses the current one.
func (f *fetcher) handleResult(w target, err error) {
	switch {
	case err == nil, protocol.CodeOf(err) == protocol.ErrFencedLeaderEpoch:
		w.backoff.Reset()
		f.recovered(w)
	case errors.Is(err, protocol.ErrKafkaStorageError):
		w.partition.FailWithDir() // a volume that is only full stays online
		f.failed(w, err)
	default:
		f.failed(w, err)
	}
}

// outOfRange handles OFFSET_OUT_OF_RANGE by requesting the leader's offsets. If the leader's log
// starts beyond this replica's LEO, the replica starts over there. If it ends before that LEO, the
// replica starts over only if it has no records. Otherwise the leader would have returned a
// diverging epoch.
func (f *fetcher) outOfRange(w target) error {
	start, err := f.listOffset(w, replica.EarliestTimestamp)
	if err != nil {
		return err
	}
	end, err := f.listOffset(w, replica.LatestTimestamp)
	if err != nil {
		return err
	}
	switch {
	case start < 0 || end < 0: // the leader has changed meanwhile
		f.failed(w, protocol.ErrOffsetOutOfRange)
	case start > w.at.Offset || (w.at.LastEpoch < 0 && end < w.at.Offset):
		tp := w.partition.TopicPartition()
		level := zerolog.WarnLevel
		if w.at.LastEpoch < 0 && w.at.Offset == 0 {
			level = zerolog.InfoLevel // Every new replica of a log with deleted records begins like this.
		}
		f.log.WithLevel(level).Str("topic", tp.Topic).Int32("partition", tp.Partition).Int64("end", w.at.Offset).
			Int64("start", start).Msg("fetch offset is out of range, resetting the replica to the leader's log start offset")
		f.startJob(w, func() error { return w.partition.StartOver(w.at, start) })
	default:
		f.failed(w, protocol.ErrOffsetOutOfRange)
	}
	return nil
}

// movedToTier handles OFFSET_MOVED_TO_TIERED_STORAGE. The partition backs off while its state is
// downloaded, so that the others do not wait for the bucket.
func (f *fetcher) movedToTier(w target, leaderLogStart int64) error {
	localStart, err := f.listOffset(w, replica.EarliestLocal)
	if localStart > w.at.Offset && leaderLogStart >= 0 {
		w.partition.SkipRemote(w.at, leaderLogStart, localStart)
	}
	f.failed(w, protocol.ErrOffsetMovedToTieredStorage)
	return err
}

// listOffsetsRequest asks the leader for one offset of each partition.
func (f *fetcher) listOffsetsRequest(which func(target) int64, targets ...target) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = int32(f.pool.cfg.Node)
	slices.SortFunc(targets, func(a, b target) int { return compare(a.key, b.key) })
	for _, w := range targets {
		tp := w.partition.TopicPartition()
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != tp.Topic {
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: tp.Topic})
		}
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.CurrentLeaderEpoch, p.Timestamp = tp.Partition, int32(w.at.LeaderEpoch), which(w)
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	return req
}

// listOffset requests one of the leader's offsets. It returns −1 if the response has an error code.
func (f *fetcher) listOffset(w target, which int64) (int64, error) {
	result, err := f.request(f.listOffsetsRequest(func(target) int64 { return which }, w), f.pool.cfg.Timeout)
	if err != nil {
		return -1, err
	}
	resp, ok := result.(*kmsg.ListOffsetsResponse)
	if !ok || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return -1, errors.New("expected one partition in the ListOffsets response")
	}
	got := resp.Topics[0].Partitions[0]
	if got.ErrorCode == 0 {
		return got.Offset, nil
	}
	f.denials.Check(f.log, kmsg.ListOffsets, protocol.Error(got.ErrorCode))
	return -1, nil
}
