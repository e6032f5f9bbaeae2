package fetcher

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/protocol"
)

func TestUnusableResponseEndsTheConnectionAndItsSession(t *testing.T) {
	partitionError := func(code protocol.Error) *kmsg.FetchResponse {
		return response(9, func(p *kmsg.FetchResponseTopicPartition) { p.ErrorCode = int16(code) })
	}
	for name, responses := range map[string][]kmsg.Response{
		"another type":          {&kmsg.MetadataResponse{}},
		"a top-level error":     {&kmsg.FetchResponse{ErrorCode: int16(protocol.ErrUnknownServerError)}},
		"an unknown partition":  {response(9, func(p *kmsg.FetchResponseTopicPartition) { p.Partition = 5 })},
		"no log start offset":   {partitionError(protocol.ErrOffsetOutOfRange), &kmsg.ListOffsetsResponse{}},
		"no log end offset":     {partitionError(protocol.ErrOffsetOutOfRange), listedOffset(7, protocol.None), &kmsg.FetchResponse{}},
		"no local start offset": {partitionError(protocol.ErrOffsetMovedToTieredStorage), &kmsg.ListOffsetsResponse{}},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 1, func(w *world) {
				for _, resp := range responses {
					<-w.requests
					w.responses <- resp
				}
				next := w.fetch(t)
				if w.dials.Load() != 2 || next.SessionEpoch != 0 {
					t.Errorf("after %d dials, the next fetch is %+v", w.dials.Load(), next)
				}
				w.wantEnd(t, 0, 0, 0)
			})
		})
	}
}

func TestFetcherRetriesUntilItsLeaderHasAnAddressAndAcceptsAConnection(t *testing.T) {
	run(t, 1, func(w *world) {
		w.fetch(t)
		synctest.Wait()
		lookups, dials := 0, 0
		w.pool.cfg.Addr = func(protocol.NodeID) (string, bool) {
			lookups++
			return "b2:9092", lookups > 2
		}
		w.pool.cfg.DialBroker = func(ctx context.Context, id protocol.NodeID, _ string) (Conn, error) {
			if dials++; dials == 1 || id != 2 {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return w.leader, nil
		}
		began := time.Now()
		w.responses <- errors.New("connection reset")
		w.fetch(t)
		// The signal of the assignment is still pending, and ends the first backoff.
		if want := 3*w.pool.cfg.Backoff + dialTimeout; lookups != 4 || dials != 2 || time.Since(began) != want {
			t.Errorf("%d lookups and %d dials took %v, want 4, 2 and %v", lookups, dials, time.Since(began), want)
		}
	})
}

func TestPartitionThatHasMovedToRemoteStorageAsksForTheLocalStartAndBacksOff(t *testing.T) {
	run(t, 1, func(w *world) {
		w.fetch(t)
		w.responses <- response(9, func(p *kmsg.FetchResponseTopicPartition) {
			p.ErrorCode = int16(protocol.ErrOffsetMovedToTieredStorage)
		})
		w.wantListOffsets(t, replica.EarliestLocal)
		w.responses <- listedOffset(7, protocol.None)
		began := time.Now()
		if next := w.fetch(t); len(partitions(next)) != 1 || time.Since(began) < firstBackoff || w.dials.Load() != 1 {
			t.Errorf("after %d dials and %v, the next fetch is %+v", w.dials.Load(), time.Since(began), next)
		}
	})
}
