package replica

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// newHostedWithController returns a node whose controller responds with the code that the test sets.
func newHostedWithController(t *testing.T) (*hosted, *fakeController, *protocol.Error) {
	code := new(protocol.None)
	controller := &fakeController{
		requests: make(chan *kmsg.AlterPartitionRequest, 100),
		respond:  func(req *kmsg.AlterPartitionRequest) (kmsg.Response, error) { return alterResponse(req, *code, 0), nil },
	}
	h := newHosted(t, func(_ *hosted, cfg *Config) { cfg.ISR.Controller, cfg.ISR.MaxLag = controller, time.Hour })
	return h, controller, code
}

// electDescribed elects broker 1 once for each description.
func (h *hosted) electDescribed(elections ...record.UncleanElection) {
	for _, e := range elections {
		h.change(func(c *record.PartitionChange) { c.Leader, c.UncleanElections = 1, []record.UncleanElection{e} })
	}
}

func (h *hosted) completeElections(elections ...record.UncleanElection) {
	h.change(func(c *record.PartitionChange) { c.UncleanElections = elections })
}

// reportedElections takes the requests that have arrived, and returns their elections.
func (d *fakeController) reportedElections(t *testing.T) string {
	t.Helper()
	var reported []logreport.Election
	for len(d.requests) > 0 {
		req := <-d.requests
		for _, topic := range req.Topics {
			p := topic.Partitions[0]
			if req.BrokerID != 1 || req.BrokerEpoch != 1 || topic.TopicID != firstTopic || p.PartitionEpoch != wire.ConfirmLeaderEpoch {
				t.Errorf("the request is %+v", req)
			}
			reported = append(reported, logreport.ElectionsOf(&p.UnknownTags)...)
		}
	}
	return fmt.Sprint(reported)
}

func TestUnacknowledgedElectionsAreListedWithInternalTopicsLast(t *testing.T) {
	h := newHosted(t)
	h.apply(topicRecords("__consumer_offsets", 2, 2)...)
	internal := record.NewPartitionChange(protocol.UUID{2}, 0)
	internal.Leader, internal.UncleanElections = 2, []record.UncleanElection{{LeaderEpoch: 1, From: 3, To: 2}}
	h.apply(internal)
	h.electDescribed(
		record.UncleanElection{LeaderEpoch: 1, From: 1, To: 2, Acknowledged: true},
		record.UncleanElection{LeaderEpoch: 2, From: 4, To: 9},
		record.UncleanElection{LeaderEpoch: 3, From: record.UnknownOffset, To: 9},
	)
	var got []string
	for _, l := range h.manager.ElectionLosses() {
		got = append(got, fmt.Sprintf("%s epoch %d: %d-%d leads=%t", l.Topic, l.LeaderEpoch, l.From, l.To, l.Leads))
	}
	wantEqual(t, "the losses", strings.Join(got, ", "),
		"t epoch 2: 4-9 leads=true, t epoch 3: 0-0 leads=true, __consumer_offsets epoch 1: 3-3 leads=false")
}

func TestLossBeginsAtTheFirstTransactionThatTheElectionHasInterrupted(t *testing.T) {
	h := newHosted(t)
	h.write(timed(1), transactional(7), transactional(8), timed(1))
	extended := func(loss logreport.Loss) string {
		h.manager.IncludeTransactions(&loss)
		return fmt.Sprintf("%d-%d", loss.From, loss.To)
	}
	loss := logreport.Loss{Topic: "t", From: 4, To: 9, Leads: true}
	wantEqual(t, "with open transactions", extended(loss), "1-9")
	wantEqual(t, "with an unknown end", extended(logreport.Loss{Topic: "t", From: 4, To: 4, Leads: true}), "1-1")
	wantEqual(t, "before the transactions", extended(logreport.Loss{Topic: "t", From: 0, To: 9, Leads: true}), "0-9")
	wantEqual(t, "on another broker", extended(logreport.Loss{Topic: "t", From: 4, To: 9}), "4-9")
	wantEqual(t, "of a deleted topic", extended(logreport.Loss{Topic: "gone", From: 4, To: 9, Leads: true}), "4-9")
	wantEqual(t, "of another partition", extended(logreport.Loss{Topic: "t", Partition: 1, From: 4, To: 9, Leads: true}), "4-9")
	h.endTransaction(7, true)
	h.endTransaction(8, false)
	wantEqual(t, "with a committed and an aborted transaction", extended(loss), "2-9")
}

func TestAcknowledgementGoesToTheControllerAndWaitsForTheMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, controller, code := newHostedWithController(t)
		first, second := record.UncleanElection{LeaderEpoch: 1, From: 4}, record.UncleanElection{LeaderEpoch: 2, From: 6}
		h.electDescribed(first, second)
		paths := []string{h.manager.ElectionLosses()[0].Path, "a path that no loss has"}
		acknowledge := func() time.Duration {
			start := time.Now()
			losses, err := h.manager.AcknowledgeElections(t.Context(), paths)
			if err != nil || len(losses) != 1 || losses[0].LeaderEpoch != 1 {
				t.Errorf("acknowledged %+v: %v", losses, err)
			}
			return time.Since(start)
		}

		for response, want := range map[protocol.Error]protocol.Error{
			protocol.ErrFencedLeaderEpoch: protocol.ErrUnsupportedVersion, // an earlier release
			protocol.ErrInvalidRequest:    protocol.ErrInvalidRequest,
		} {
			*code = response
			_, err := h.manager.AcknowledgeElections(t.Context(), paths)
			wantError(t, "a refused acknowledgement", err, want)
			wantEqual(t, "the request", controller.reportedElections(t), "[{1 4 true}]")
		}
		*code = protocol.None
		wantEqual(t, "the wait for metadata that does not arrive", acknowledge(), time.Second)
		first.Acknowledged = true
		time.AfterFunc(5*acknowledgementPoll/2, func() { h.completeElections(first) })
		wantEqual(t, "the wait for the metadata", acknowledge(), 3*acknowledgementPoll)
		controller.reportedElections(t)

		wantEqual(t, "the wait for a repeated acknowledgement", acknowledge(), 0)
		wantEqual(t, "its requests", controller.reportedElections(t), "[]")
	})
}

func TestRunRepeatsTheReportOfAnEpochStartUntilTheMetadataHasIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, controller, _ := newHostedWithController(t)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go h.manager.Run(ctx)
		h.write(timed(1, 2))
		h.electDescribed(record.UncleanElection{LeaderEpoch: 1, From: record.UnknownOffset})
		synctest.Wait()
		wantEqual(t, "the first report", controller.reportedElections(t), "[{1 2 false}]")
		time.Sleep(maxEpochReportBackoff)
		if controller.reportedElections(t) == "[]" {
			t.Error("the report is not repeated")
		}
		h.completeElections(record.UncleanElection{LeaderEpoch: 1, From: 2})
		synctest.Wait()
		controller.reportedElections(t)
		time.Sleep(time.Minute)
		wantEqual(t, "the reports after the metadata has the offset", controller.reportedElections(t), "[]")
	})
}
