package fetcher

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// session is an incremental fetch session (KIP-227), in which a request omits unchanged partitions.
// Its zero value begins a new one.
type session struct {
	// id is 0 without a session. epoch is for the next request. Epoch 0 requests a new session and
	// closes the one with this id, which the leader would otherwise keep until it evicts it.
	id, epoch int32
	// known holds the partitions in the leader's session. forgotten holds those that the next
	// request removes from it.
	known     map[key]*entry
	forgotten map[key]struct{}
}

// request builds the next fetch from the positions that have changed.
func (s *session) request(targets []target, limits responseLimits) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.SessionID, req.SessionEpoch, req.MaxBytes = s.id, s.epoch, limits.total
	if s.known == nil {
		s.known = make(map[key]*entry, len(targets))
	}
	// Group the partitions by topic.
	slices.SortFunc(targets, func(a, b target) int { return compare(a.key, b.key) })
	partitions, first := make([]kmsg.FetchRequestTopicPartition, 0, len(targets)), 0 // of all topics, and of the last
	for _, w := range targets {
		if s.known[w.key] == w.entry && w.entry.at == w.at {
			continue
		}
		s.known[w.key], w.entry.at = w.entry, w.at
		delete(s.forgotten, w.key)
		id := w.key.topic
		if n := len(req.Topics); n == 0 || req.Topics[n-1].TopicID != id {
			t := kmsg.NewFetchRequestTopic()
			t.Topic, t.TopicID = w.partition.TopicPartition().Topic, id
			req.Topics, first = append(req.Topics, t), len(partitions)
		}
		t := &req.Topics[len(req.Topics)-1]
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.PartitionMaxBytes = w.key.partition, limits.of(w)
		p.CurrentLeaderEpoch, p.FetchOffset, p.LastFetchedEpoch = int32(w.at.LeaderEpoch), w.at.Offset, int32(w.at.LastEpoch)
		p.LogStartOffset, p.HighWatermark = w.at.LogStartOffset, w.at.HighWatermark
		partitions = append(partitions, p)
		t.Partitions = slices.Clip(partitions[first:])
	}
	for k := range s.forgotten {
		t := kmsg.NewFetchRequestForgottenTopic()
		t.TopicID, t.Partitions = k.topic, []int32{k.partition}
		req.ForgottenTopics = append(req.ForgottenTopics, t)
	}
	return req
}

// forget removes a partition from the session.
func (s *session) forget(k key) {
	if s.known[k] == nil {
		return
	}
	delete(s.known, k)
	if s.forgotten == nil {
		s.forgotten = make(map[key]struct{})
	}
	s.forgotten[k] = struct{}{}
}

// advance moves to the next epoch of the session in a response. It returns false if the leader has
// granted no session.
func (s *session) advance(id int32) bool {
	switch {
	case id == 0:
		s.id = 0
		return false
	case s.epoch == math.MaxInt32:
		s.epoch = 1
	default:
		s.epoch++
	}
	s.id, s.forgotten = id, nil
	return true
}

func compare(a, b key) int {
	return cmp.Or(bytes.Compare(a.topic[:], b.topic[:]), cmp.Compare(a.partition, b.partition))
}
