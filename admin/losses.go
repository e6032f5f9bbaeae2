package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/ask"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/protocol"
)

// Loss describes records that a partition has lost or may have lost.
type Loss struct {
	// Broker has recorded the loss, and has the copy if there is one. For an unclean election in the
	// metadata it is the partition's leader, or any broker if that has not responded.
	Broker int32 `json:"broker"`
	logreport.Loss
}

// Losses are the losses that no operator has acknowledged.
type Losses struct {
	Losses []Loss `json:"losses"`
	// Problems name the brokers whose losses are unknown.
	Problems []string `json:"problems"`
}

// queryLogs asks one broker. ok is false if it is Kafka's or of an older release.
func (c *Client) queryLogs(ctx context.Context, broker int32, query logreport.Query) (_ logreport.Result, ok bool, _ error) {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Topics = []kmsg.DescribeLogDirsRequestTopic{}
	logreport.QueryCall.Ask(req, query)
	resp, err := req.RequestWith(ctx, c.brokerWithin(c.briefTimeout(), broker))
	if err == nil {
		err = refusal(protocol.Error(resp.ErrorCode), nil)
	}
	if err != nil {
		return logreport.Result{}, false, err
	}
	result, err := logreport.QueryCall.Read(resp)
	if errors.Is(err, wire.ErrNoResponse) {
		return result, false, nil
	}
	return result, err == nil, err
}

// queryAllPages repeats a query until the broker has listed all its losses.
func (c *Client) queryAllPages(ctx context.Context, broker int32, query logreport.Query) (logreport.Result, error) {
	var losses []logreport.Loss
	for {
		result, _, err := c.queryLogs(ctx, broker, query)
		losses = append(losses, result.Losses...)
		if err != nil || result.Next <= query.Skip {
			result.Losses = losses
			return result, err
		}
		query.Skip = result.Next
	}
}

// queryBrokers asks brokers in parallel, and returns a result and an error for each.
func (c *Client) queryBrokers(ctx context.Context, brokers []Broker, query logreport.Query) ([]logreport.Result, []error) {
	return ask.Each(brokers, func(b Broker) (logreport.Result, error) {
		if b.Fenced {
			return logreport.Result{}, errors.New("it is not running")
		}
		return c.queryAllPages(ctx, b.ID, query)
	})
}

// Losses lists the unclean elections by partition, and then the losses that brokers have recorded, by
// broker and age.
func (c *Client) Losses(ctx context.Context) (Losses, error) {
	return call(ctx, c, func(ctx context.Context) (Losses, error) {
		brokers, err := c.brokers(ctx)
		if err != nil {
			return Losses{}, err
		}
		results, errs := c.queryBrokers(ctx, brokers, logreport.Query{})
		var missing problems
		out := Losses{Losses: []Loss{}}
		for i, b := range brokers {
			if omitted := results[i].Omitted; omitted > 0 {
				errs[i] = fmt.Errorf("%d newer losses are listed once these are acknowledged", omitted)
			}
			missing.add("broker "+strconv.Itoa(int(b.ID)), errs[i])
			for _, loss := range results[i].Losses {
				out.Losses = append(out.Losses, Loss{b.ID, loss})
			}
		}
		out.Losses, out.Problems = listElectionsOnce(out.Losses), missing.list()
		return out, nil
	})
}

// listElectionsOnce keeps one row for each election, which every broker lists, and puts those first.
func listElectionsOnce(losses []Loss) []Loss {
	var recorded []Loss
	elections, rows := []Loss{}, map[string]int{}
	for _, loss := range losses {
		switch row, isListed := rows[loss.Path]; {
		case loss.LeaderEpoch == 0:
			recorded = append(recorded, loss)
		case !isListed:
			rows[loss.Path] = len(elections)
			elections = append(elections, loss)
		case loss.Leads:
			elections[row] = loss
		}
	}
	return append(elections, recorded...)
}

// AcknowledgeLosses removes losses from their brokers, and permanently deletes the copies of
// their records. It returns those that it has removed, also with an error.
func (c *Client) AcknowledgeLosses(ctx context.Context, losses []Loss) ([]Loss, error) {
	done := []Loss{}
	err := c.run(ctx, func(ctx context.Context) error {
		var errs []error
		for pending := slices.Clone(losses); len(pending) > 0; {
			broker := pending[0].Broker
			var release logreport.Release
			pending = slices.DeleteFunc(pending, func(l Loss) bool {
				fits := l.Broker == broker && len(release.Paths) < logreport.MaxLosses
				if fits {
					release.Paths = append(release.Paths, l.Path)
				}
				return fits
			})
			released, err := c.releaseLosses(ctx, broker, release)
			for _, loss := range released {
				done = append(done, Loss{broker, loss})
			}
			if err != nil {
				errs = append(errs, fmt.Errorf("broker %d: %w", broker, err))
			}
		}
		return errors.Join(errs...)
	})
	return done, err
}

func (c *Client) releaseLosses(ctx context.Context, broker int32, release logreport.Release) ([]logreport.Loss, error) {
	req := kmsg.NewPtrAlterReplicaLogDirsRequest()
	logreport.ReleaseCall.Ask(req, release)
	resp, err := req.RequestWith(ctx, c.neededBroker(broker))
	if err != nil {
		return nil, err
	}
	result, err := logreport.ReleaseCall.Read(resp)
	switch {
	case errors.Is(err, wire.ErrNoResponse):
		// The broker has listed these records, so it knows the request. The carrier's access rule has no field for its error.
		return nil, refusal(protocol.ErrClusterAuthorizationFailed, new(logreport.ReleaseCall.Denial()))
	case err != nil:
		return result.Losses, errors.New(termsafe.Line(err.Error()))
	case len(result.Losses) < len(release.Paths):
		return result.Losses, fmt.Errorf("%d losses were gone already or are not yet on its disk; list them again", len(release.Paths)-len(result.Losses))
	}
	return result.Losses, nil
}
