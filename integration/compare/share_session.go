package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// The defaults of fetch.max.wait.ms and fetch.max.bytes in Java's share consumer.
	shareMaxWaitMs = 500
	shareMaxBytes  = 50 << 20

	acknowledgeAccept = 1
	closeSessionEpoch = -1
)

// shareSession is a share consumer's session with one leader.
type shareSession struct {
	share
	group, memberID string
	topicID         [16]byte
	conn            *conn

	epoch    int32
	acquired map[int32][]offsetRange // by partition; the next request accepts them
}

// offsetRange includes both of its offsets.
type offsetRange struct{ first, last int64 }

// consume fetches and accepts records until ctx ends, and closes the session.
func (s *shareSession) consume(ctx context.Context, maxRecords int32, accepted *acceptances) error {
	for ctx.Err() == nil {
		began := time.Now()
		r, err := s.conn.call(s.request(maxRecords))
		if err != nil {
			return err
		}
		sent := s.acquired
		if err := s.receive(r.(*kmsg.ShareFetchResponse)); err != nil {
			return fmt.Errorf("ShareFetch: %w", err)
		}
		accepted.add(sent, time.Since(began))
	}
	req := kmsg.NewPtrShareAcknowledgeRequest()
	req.GroupID, req.MemberID, req.ShareSessionEpoch = &s.group, &s.memberID, closeSessionEpoch
	_, err := s.conn.call(req)
	return err
}

// request names all partitions at first, and later those with records to accept.
func (s *shareSession) request(maxRecords int32) *kmsg.ShareFetchRequest {
	req := kmsg.NewPtrShareFetchRequest()
	req.GroupID, req.MemberID, req.ShareSessionEpoch = &s.group, &s.memberID, s.epoch
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = shareMaxWaitMs, 1, shareMaxBytes
	req.MaxRecords, req.BatchSize = maxRecords, maxRecords
	topic := kmsg.ShareFetchRequestTopic{TopicID: s.topicID}
	for _, n := range s.partitions {
		p := kmsg.ShareFetchRequestTopicPartition{Partition: n}
		for _, r := range s.acquired[n] {
			p.AcknowledgementBatches = append(p.AcknowledgementBatches, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{
				FirstOffset: r.first, LastOffset: r.last, AcknowledgeTypes: []int8{acknowledgeAccept},
			})
		}
		if s.epoch == 0 || len(p.AcknowledgementBatches) > 0 {
			topic.Partitions = append(topic.Partitions, p)
		}
	}
	if len(topic.Partitions) > 0 {
		req.Topics = append(req.Topics, topic)
	}
	return req
}

// receive checks that the response confirms all acceptances, and takes its records.
func (s *shareSession) receive(resp *kmsg.ShareFetchResponse) error {
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return err
	}
	unconfirmed, acquired := len(s.acquired), map[int32][]offsetRange{}
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			if err := kerr.ErrorForCode(p.AcknowledgeErrorCode); err != nil {
				return fmt.Errorf("accept records of partition %d: %w", p.Partition, err)
			}
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil && !retriable(err) {
				return fmt.Errorf("partition %d: %w", p.Partition, err)
			}
			if s.acquired[p.Partition] != nil {
				unconfirmed--
			}
			delivered := offsetsOf(p.Records)
			for _, r := range p.AcquiredRecords {
				if r.FirstOffset < delivered.first || r.LastOffset > delivered.last {
					return fmt.Errorf("partition %d: offsets %d to %d are acquired but not delivered", p.Partition, r.FirstOffset, r.LastOffset)
				}
				acquired[p.Partition] = append(acquired[p.Partition], offsetRange{r.FirstOffset, r.LastOffset})
			}
		}
	}
	if unconfirmed > 0 {
		return fmt.Errorf("the response lacks %d partitions with accepted records", unconfirmed)
	}
	s.epoch, s.acquired = s.epoch+1, acquired
	return nil
}

// offsetsOf returns the range of the whole batches in records, or −1 twice.
func offsetsOf(records []byte) offsetRange {
	r := offsetRange{-1, -1}
	_, _ = walkBatches(records, func(base int64, n int, _ []byte) error {
		r.last = base + int64(n) - 1
		if r.first < 0 {
			r.first = base
		}
		return nil
	})
	return r
}

// acceptances are the records whose acceptance the brokers have confirmed.
type acceptances struct {
	want     int64
	complete func() // called once there are so many

	mu      sync.Mutex
	n       int64
	ranges  map[int32][]offsetRange
	latency histogram
}

func (a *acceptances) add(byPartition map[int32][]offsetRange, took time.Duration) {
	if len(byPartition) == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.latency.add(took)
	for p, ranges := range byPartition {
		a.ranges[p] = append(a.ranges[p], ranges...)
		for _, r := range ranges {
			a.n += r.last - r.first + 1
		}
	}
	if a.n >= a.want {
		a.complete()
	}
}

func (a *acceptances) count() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.n
}

// check fails if a record was accepted twice. The consumers must have stopped.
func (a *acceptances) check() error {
	for p, ranges := range a.ranges {
		slices.SortFunc(ranges, func(x, y offsetRange) int { return cmp.Compare(x.first, y.first) })
		for i := 1; i < len(ranges); i++ {
			if ranges[i].first <= ranges[i-1].last {
				return fmt.Errorf("offset %d of partition %d was accepted twice", ranges[i].first, p)
			}
		}
	}
	return nil
}
