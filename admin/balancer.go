package admin

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// BalancerStatus is what the balancer does. In the mode off, it is what the mode full would do.
type BalancerStatus struct {
	// Mode is off, repair or full.
	Mode string `json:"mode"`
	// Planner is the broker that plans.
	Planner int32 `json:"planner"`
	// PausedUntilMs is the end of the pause, or 0 if there is none.
	PausedUntilMs int64 `json:"pausedUntilMs"`
	// Notes name the brokers that are down, and those that get no replicas because they are cordoned or nearly full.
	// They also say if the controller does not respond.
	Notes []string `json:"notes"`
	// Work has the most urgent reason first. It is empty if the cluster needs no move.
	Work []BalancerWork `json:"work"`
}

// BalancerWork is the partitions that have the same reason, state and explanation.
type BalancerWork struct {
	// Reason is repair, relief, racks or evenness.
	Reason string `json:"reason"`
	// State is copying, planned, waiting or blocked.
	State      string `json:"state"`
	Partitions int    `json:"partitions"`
	// Bytes are still to be copied. Without partitions, they are to be freed.
	Bytes int64 `json:"bytes"`
	// LeftMs estimates when the copies for the reason end at the full rate. It is 0 unless the state is copying.
	LeftMs int64 `json:"leftMs"`
	// Why explains the states waiting and blocked.
	Why string `json:"why"`
}

// Describe returns the state with its time left or its explanation.
func (w BalancerWork) Describe() string {
	switch left := saturate.Millis(w.LeftMs); {
	case w.Why != "":
		return w.State + ": " + w.Why
	case left >= time.Second:
		return fmt.Sprintf("%s, %v left", w.State, left.Round(time.Second))
	}
	return w.State
}

var errNoBalancer = errors.New("the broker has no balancer, because it runs Kafka or an earlier release")

// BalancerStatus asks the broker that plans for a new report. It needs Describe on the cluster.
func (c *Client) BalancerStatus(ctx context.Context) (*BalancerStatus, error) {
	return call(ctx, c, func(ctx context.Context) (*BalancerStatus, error) {
		response, err := askBalancer(ctx, c.respondingBroker(ctx))
		if err == nil && response.Report == nil && response.Planner != protocol.NoNode {
			planner := int32(response.Planner)
			if response, err = askBalancer(ctx, c.neededBroker(planner)); isNoResponse(convert(err, "")) {
				err = fmt.Errorf("ask broker %d, which plans for the balancer: %w", planner, err)
			}
		}
		if err != nil {
			return nil, err
		}
		report := response.Report
		if report == nil {
			return nil, fmt.Errorf("no broker plans for the balancer yet: %w", protocol.ErrNotCoordinator)
		}
		status := &BalancerStatus{Mode: string(report.Mode), Planner: int32(response.Planner), PausedUntilMs: report.PausedUntilMs, Notes: report.Notes, Work: []BalancerWork{}}
		for _, w := range report.Work {
			status.Work = append(status.Work, BalancerWork{string(w.Reason), string(w.State), w.Partitions, w.Bytes, w.LeftMs, w.Explanation()})
		}
		return status, nil
	})
}

func askBalancer(ctx context.Context, broker kmsg.Requestor) (none balancerstate.Response, _ error) {
	req := &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{}}
	balancerstate.ReportCall.Ask(req, balancerstate.Question{Report: true})
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return none, err
	}
	if code := protocol.Error(resp.ErrorCode); code != protocol.None {
		return none, refusal(code, nil)
	}
	response, err := balancerstate.ReportCall.Read(resp)
	if errors.Is(err, wire.ErrNoResponse) {
		return none, errNoBalancer
	}
	return response, err
}

// PauseBalancer keeps the balancer from starting moves until a time. Those in progress continue. The zero time ends a pause.
func (c *Client) PauseBalancer(ctx context.Context, until time.Time) error {
	changes := ConfigChanges{config.BalancerPausedUntilKey: nil}
	if !until.IsZero() {
		changes[config.BalancerPausedUntilKey] = new(strconv.FormatInt(until.UnixMilli(), 10))
	}
	return c.AlterConfigs(ctx, ConfigResource{Type: kmsg.ConfigResourceTypeBroker}, changes)
}
