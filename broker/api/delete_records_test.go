package api

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/datatest"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

func deleteRequest(timeoutMs int32, topic string, partition int32, offset int64) *kmsg.DeleteRecordsRequest {
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.Version, req.TimeoutMillis = 2, timeoutMs
	t := kmsg.NewDeleteRecordsRequestTopic()
	t.Topic = topic
	p := kmsg.NewDeleteRecordsRequestTopicPartition()
	p.Partition, p.Offset = partition, offset
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	return req
}

// deleted sends a request, and prints the error and the low watermark.
func (w *dataWorld) deleted(req *kmsg.DeleteRecordsRequest) string {
	w.T.Helper()
	resp := w.call(req).(*kmsg.DeleteRecordsResponse)
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		w.T.Fatalf("response %+v", resp)
	}
	p := &resp.Topics[0].Partitions[0]
	return fmt.Sprintf("%s %d", protocol.Error(p.ErrorCode), p.LowWatermark)
}

func TestDeleteRecords(t *testing.T) {
	w := newDataWorld(t)
	w.DeletableTopic("t")
	w.Topic("compacted", 1, 1)
	w.Topic(protocol.OffsetsTopic, 1, 1)
	w.Append("t", 10)
	for _, tc := range []struct {
		topic     string
		partition int32
		offset    int64
		want      string
	}{
		{"t", 0, 5, "NONE 5"},
		{"t", 0, 3, "NONE 5"},
		{"t", 0, -2, "OFFSET_OUT_OF_RANGE -1"},
		{"t", 0, 11, "OFFSET_OUT_OF_RANGE -1"},
		{"t", 1, 0, "UNKNOWN_TOPIC_OR_PARTITION -1"},
		{"none", 0, 0, "UNKNOWN_TOPIC_OR_PARTITION -1"},
		{"compacted", 0, 0, "POLICY_VIOLATION -1"},
		{protocol.OffsetsTopic, 0, 0, "INVALID_TOPIC_EXCEPTION -1"},
		{"t", 0, -1, "NONE 10"},
	} {
		if got := w.deleted(deleteRequest(5000, tc.topic, tc.partition, tc.offset)); got != tc.want {
			t.Errorf("%s/%d up to %d: %s, want %s", tc.topic, tc.partition, tc.offset, got, tc.want)
		}
	}
	// An emptied log starts and ends at its previous LEO (regression B021).
	for _, timestamp := range []int64{replica.EarliestTimestamp, replica.LatestTimestamp} {
		if got := w.listed(listRequest(7, "t", timestamp)); got[:7] != "NONE 10" {
			t.Errorf("ListOffsets %d of an emptied log: %s", timestamp, got)
		}
	}
	// An offset below the log start offset is out of range, whatever the last fetched epoch
	// (regression B014).
	for _, epoch := range []int32{0, 999} {
		req := datatest.FetchRequest(12, "t", 2)
		req.Topics[0].Partitions[0].LastFetchedEpoch = epoch
		resp := w.call(req).(*kmsg.FetchResponse)
		if code := protocol.Error(resp.Topics[0].Partitions[0].ErrorCode); code != protocol.ErrOffsetOutOfRange {
			t.Errorf("fetch at 2 with last epoch %d: %v", epoch, code)
		}
	}
}

// If a replica does not apply a deletion, the request times out. It succeeds once that replica's
// broker is fenced and cannot win a clean election.
func TestDeleteRecordsWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDataWorld(t)
		id := w.DeletableTopic("t", 1, 2)
		w.Apply(&record.BrokerRegistrationChange{BrokerID: 2, BrokerEpoch: 1, Fenced: -1})
		w.Append("t", 10)
		follow(t, w.Partition(id), 10)
		began := time.Now()
		if got := w.deleted(deleteRequest(700, "t", 0, 4)); got != "REQUEST_TIMED_OUT 0" || time.Since(began) != 700*time.Millisecond {
			t.Errorf("%s after %v", got, time.Since(began))
		}
		time.AfterFunc(100*time.Millisecond, func() {
			_, err := w.Partition(id).Fetch(replica.FetchRequest{
				Offset: 10, Replica: 2, LogStartOffset: 6, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1,
			})
			if err != nil {
				t.Error(err)
			}
		})
		began = time.Now()
		if got := w.deleted(deleteRequest(700, "t", 0, 6)); got != "NONE 6" || time.Since(began) != 100*time.Millisecond {
			t.Errorf("%s after %v", got, time.Since(began))
		}
		w.Apply(&record.BrokerRegistrationChange{BrokerID: 2, BrokerEpoch: 1, Fenced: 1})
		change := record.PartitionChange{
			TopicID: id, Leader: record.LeaderUnchanged, LeaderRecovery: record.RecoveryUnchanged,
			ISR: []protocol.NodeID{1}, ELR: []protocol.NodeID{2},
		}
		w.Apply(&change)
		if got := w.deleted(deleteRequest(700, "t", 0, 7)); got != "REQUEST_TIMED_OUT 6" {
			t.Errorf("with a fenced replica that is eligible to lead: %s", got)
		}
		change.ELR = []protocol.NodeID{}
		w.Apply(&change)
		if got := w.deleted(deleteRequest(700, "t", 0, 7)); got != "NONE 7" {
			t.Errorf("with a fenced replica: %s", got)
		}
	})
}

// The result at the deadline is also a success, so the test checks that the response needs no timer.
func TestDeleteRecordsEndsWithItsLastObstacle(t *testing.T) {
	for _, order := range [][]string{
		{"fence", "shrink", "fetch"},
		{"fetch", "fence", "shrink"},
		{"fetch", "shrink", "fence"},
		{"fetch", "shrink", "unregister"},
		{"fetch", "fence", "elr", "shrink"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newDataWorld(t)
			id := w.DeletableTopic("t", 1, 2, 3)
			w.Apply(&record.RegisterBroker{BrokerID: 3, BrokerEpoch: 3})
			fetch := func(follower protocol.NodeID, start int64) {
				_, err := w.Partition(id).Fetch(replica.FetchRequest{
					Offset: 10, Replica: follower, LogStartOffset: start, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1,
				})
				if err != nil {
					t.Fatal(err)
				}
			}
			shrink := func(elr []protocol.NodeID) {
				w.Apply(&record.PartitionChange{
					TopicID: id, Leader: record.LeaderUnchanged, LeaderRecovery: record.RecoveryUnchanged,
					ISR: []protocol.NodeID{1, 2}, ELR: elr,
				})
			}
			steps := map[string]func(){
				"fetch":      func() { fetch(2, 4) },
				"fence":      func() { w.Apply(&record.BrokerRegistrationChange{BrokerID: 3, BrokerEpoch: 3, Fenced: 1}) },
				"unregister": func() { w.Apply(&record.UnregisterBroker{BrokerID: 3, BrokerEpoch: 3}) },
				"elr":        func() { shrink([]protocol.NodeID{3}) },
				"shrink":     func() { shrink([]protocol.NodeID{}) },
			}
			w.Append("t", 10)
			fetch(2, 0)
			fetch(3, 0)
			result := make(chan string, 1)
			go func() { result <- w.deleted(deleteRequest(1000, "t", 0, 4)) }()
			for _, step := range order {
				synctest.Wait()
				if len(result) > 0 {
					t.Fatalf("%v: got %s before %q", order, <-result, step)
				}
				steps[step]()
			}
			synctest.Wait()
			if len(result) == 0 {
				t.Errorf("%v: the request still waits", order)
			}
			if got := <-result; got != "NONE 4" {
				t.Errorf("%v: got %s", order, got)
			}
		})
	}
}
