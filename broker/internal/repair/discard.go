package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// Damage lists the online replicas that have unreadable offsets. The result is never nil.
func (s *Service) Damage() []logreport.Damage {
	all := []logreport.Damage{}
	_, replicas := s.cfg.Replicas()
	for _, r := range replicas {
		if ranges := unreadable(r.Log); len(ranges) > 0 {
			all = append(all, logreport.Damage{Topic: r.Topic, TopicID: r.TopicID.String(), Partition: r.Partition, Ranges: ranges})
		}
	}
	return all
}

// unreadable returns the confirmed damage from the log start offset on.
func unreadable(log *storage.Log) (ranges []logreport.Range) {
	for _, d := range log.Damage() {
		from := max(d.From, log.LogStartOffset())
		if !d.Suspected && from < d.To {
			ranges = append(ranges, logreport.Range{From: from, To: d.To})
		}
	}
	return ranges
}

// Discard repairs a replica, and gives up those of the named offsets that no other replica supplies.
// It stops if another replica's broker does not respond, unless that one is given up too.
// It succeeds once readers can pass all named offsets.
func (s *Service) Discard(ctx context.Context, lost logreport.Damage) error {
	_, replicas := s.cfg.Replicas()
	i := slices.IndexFunc(replicas, func(r Replica) bool {
		// The audit log records the name, so it must match too.
		return r.TopicID.String() == lost.TopicID && r.Topic == lost.Topic && r.Partition == lost.Partition
	})
	if i < 0 {
		return errors.New("the broker has no such online replica")
	}
	r := replicas[i]
	for !s.claim(r.Log) {
		if !wait.Sleep(ctx, settleInterval) {
			return fmt.Errorf("wait for the repair in progress: %w", ctx.Err())
		}
	}
	defer s.claimed.Delete(r.Log)

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	request := func(ctx context.Context, id protocol.NodeID, req kmsg.Request) (kmsg.Response, error) {
		resp, err := s.cfg.Request(ctx, id, req)
		if err != nil {
			cancel(fmt.Errorf("broker %d may have the records, and does not respond: %w", id, err))
		}
		return resp, err
	}
	var sources []storage.Source
	for _, id := range r.Assignment.Replicas {
		if id != s.cfg.Node && !slices.Contains(lost.WithoutBrokers, int32(id)) {
			sources = append(sources, peerSource{r, id, request})
		}
	}
	var givenUp []storage.DamagedRange
	for _, offsets := range logreport.Intersect(unreadable(r.Log), lost.Ranges) {
		givenUp = append(givenUp, storage.DamagedRange{From: offsets.From, To: offsets.To})
	}
	// The losses come first, so that a crash cannot leave a difference that nothing reports.
	if err := s.recordUnaskedBrokers(r, lost.WithoutBrokers, givenUp); err != nil {
		return fmt.Errorf("record the loss: %w", err)
	}
	repaired, err := s.cfg.Logs.RepairOrDiscard(ctx, r.Log, sources, givenUp)
	s.repaired.Add(int64(repaired))
	if left := logreport.Intersect(unreadable(r.Log), lost.Ranges); len(left) > 0 {
		cause := cmp.Or(context.Cause(ctx), err, errors.New("the log has changed meanwhile; try again"))
		return fmt.Errorf("offsets %v are still damaged: %w", left[0], cause)
	}
	return r.Log.Err() // any other error of the repair is about other offsets
}

// recordUnaskedBrokers durably records a loss for each replica that a discard does not ask for the
// records. Such a replica can return with them. Replication does not notice that, because a discard
// changes neither offsets nor leader epochs.
func (s *Service) recordUnaskedBrokers(r Replica, unasked []int32, givenUp []storage.DamagedRange) error {
	if len(unasked) == 0 || len(givenUp) == 0 {
		return nil
	}
	recorded, _ := s.cfg.Logs.Losses() // after an error, a loss is at worst recorded twice
	from, last := givenUp[0].From, givenUp[len(givenUp)-1].To-1
	for _, id := range r.Assignment.Replicas {
		if !slices.Contains(unasked, int32(id)) {
			continue
		}
		isRetry := slices.ContainsFunc(recorded, func(old storage.Stray) bool {
			isSameBroker := old.Loss.WithoutBroker != nil && *old.Loss.WithoutBroker == id
			return isSameBroker && old.TopicID == r.TopicID && old.Partition == r.Partition && old.Loss.From == from
		})
		if isRetry {
			continue
		}
		reason := fmt.Sprintf("damaged records up to offset %d were given up without broker %d, so the replicas differ if it still has them; "+
			"first follow klamm manual docs/reference/disks.md#discarding-without-a-broker", last, id)
		// The loss has no end, because the records between two ranges are intact.
		loss := storage.Loss{Reason: reason, From: from, To: from, WithoutBroker: &id}
		if err := s.cfg.Logs.NoteLoss(r.TopicPartition, r.Log, loss); err != nil {
			return err
		}
	}
	return nil
}
