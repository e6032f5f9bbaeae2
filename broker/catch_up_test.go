package broker

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// quorum is a controller that reports its high watermark after a delay.
type quorum struct {
	takes time.Duration
	fail  error

	mu       sync.Mutex
	end      int64
	requests int
}

func (q *quorum) Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	asked := req.(*kmsg.DescribeQuorumRequest)
	q.mu.Lock()
	q.requests++
	end := q.end // as of the request's arrival; the response omits later commits
	q.mu.Unlock()
	wait.Sleep(ctx, q.takes)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if q.fail != nil && !errors.Is(q.fail, protocol.ErrNotLeaderForPartition) {
		return nil, q.fail
	}
	resp := kmsg.NewPtrDescribeQuorumResponse()
	topic := kmsg.NewDescribeQuorumResponseTopic()
	topic.Topic = asked.Topics[0].Topic
	p := kmsg.NewDescribeQuorumResponseTopicPartition()
	p.HighWatermark, p.ErrorCode = end, int16(protocol.CodeOf(q.fail))
	topic.Partitions = append(topic.Partitions, p)
	resp.Topics = append(resp.Topics, topic)
	return resp, nil
}

func (q *quorum) commit() int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.end++
	return q.end - 1
}

func runCatchUp(t *testing.T, q *quorum, test func(t *testing.T, c *catchUp)) {
	synctest.Test(t, func(t *testing.T) {
		c := newCatchUp(q, zerolog.Nop())
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { c.run(ctx) })
		test(t, c)
		cancel()
		running.Wait()
	})
}

// Every caller learns at least what was committed before its call. All callers that arrive during a
// query share one more query.
func TestCatchUp(t *testing.T) {
	q := &quorum{takes: time.Second, end: 7}
	runCatchUp(t, q, func(t *testing.T, c *catchUp) {
		var asking sync.WaitGroup
		for i := range 100 {
			asking.Go(func() {
				time.Sleep(time.Duration(i) * 5 * time.Millisecond) // all arrive while the first query is in flight
				least := q.commit()
				if got, err := c.committed(t.Context()); err != nil || got < least {
					t.Errorf("%d was committed, the result is %d, %v", least, got, err)
				}
			})
		}
		asking.Wait()
		if q.requests != 2 {
			t.Errorf("the controller was asked %d times, want 2", q.requests)
		}
	})
}

// A controller that does not respond, or responds with an error, does not make a caller wait
// forever.
func TestCatchUpFails(t *testing.T) {
	for _, fail := range []error{errors.New("refused"), protocol.ErrNotLeaderForPartition} {
		runCatchUp(t, &quorum{fail: fail}, func(t *testing.T, c *catchUp) {
			if _, err := c.committed(t.Context()); !errors.Is(err, fail) {
				t.Errorf("%v: %v", fail, err)
			}
		})
	}
	runCatchUp(t, &quorum{takes: time.Hour}, func(t *testing.T, c *catchUp) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := c.committed(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("silent controller: %v", err)
		}
	})
}
