package mirror

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
)

// splitBroker is one of two brokers of a source. Broker 0 is cut off, and does not know that broker 1 has replaced it.
type splitBroker struct {
	*roundTest
	cutOff bool
}

func (b splitBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := b.roundTest.Request(ctx, req)
	if described, ok := resp.(*kmsg.MetadataResponse); ok {
		if !b.cutOff {
			described.Brokers = nil
		}
		described.Brokers = append(described.Brokers, kmsg.MetadataResponseBroker{NodeID: 1, Host: "other", Port: 1})
	}
	return resp, err
}

func TestRoundDistrustsALeaderThatIsCutOff(t *testing.T) {
	testRound(t, func(t *testing.T, r *roundTest) {
		r.syncer.rest()
		// A probe could find the successor first. The round must not depend on that.
		r.syncer.source.prober.nextAt = time.Now().Add(time.Hour)
		r.syncer.cfg.Open = func(string) (Access, error) {
			return Access{Bootstrap: []string{"source:1"}, Dial: func(_ context.Context, address string, _ bool) (peer.Conn, error) {
				return splitBroker{r, address == "source:1"}, nil
			}}, nil
		}
		r.ends["out"] = 0 // its successor has the output
		r.syncer.pass(t.Context(), r.definition)
		failure := r.syncer.status().offsetsFailure
		if r.syncer.round != nil || !strings.Contains(textOf(failure.Err), "cut off") {
			t.Errorf("got the round %+v and the error %v", r.syncer.round, failure.Err)
		}
	})
}

// growingBroker is one of two brokers of a source. Unless it is outdated, it knows a second partition of each topic.
type growingBroker struct {
	*roundTest
	isOutdated bool
}

func (b growingBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := b.roundTest.Request(ctx, req)
	described, ok := resp.(*kmsg.MetadataResponse)
	if !ok {
		return resp, err
	}
	described.Brokers = append(described.Brokers, kmsg.MetadataResponseBroker{NodeID: 1, Host: "other", Port: 1})
	if !b.isOutdated && len(req.(*kmsg.MetadataRequest).Topics) > 0 {
		for i := range described.Topics {
			described.Topics[i].Partitions = append(described.Topics[i].Partitions, kmsg.MetadataResponseTopicPartition{Partition: 1})
		}
	}
	return resp, err
}

func TestRoundDistrustsABrokerThatOmitsAnAddedPartition(t *testing.T) {
	testRound(t, func(t *testing.T, r *roundTest) {
		r.syncer.rest()
		r.syncer.source.prober.nextAt = time.Now().Add(time.Hour)
		r.syncer.cfg.Open = func(string) (Access, error) {
			return Access{Bootstrap: []string{"source:1"}, Dial: func(_ context.Context, address string, _ bool) (peer.Conn, error) {
				return growingBroker{r, address == "source:1"}, nil
			}}, nil
		}
		r.ends["out"] = 0 // the added partition has the output
		r.syncer.pass(t.Context(), r.definition)
		failure := r.syncer.status().offsetsFailure
		if r.syncer.round != nil || !strings.Contains(textOf(failure.Err), "more partitions") {
			t.Errorf("got the round %+v and the error %v", r.syncer.round, failure.Err)
		}
	})
}
