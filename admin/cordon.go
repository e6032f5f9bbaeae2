package admin

import (
	"context"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// cordon keeps new topics off a broker (KIP-1066, from Kafka 4.3). It returns once the controller
// knows of that.
func (c *Client) cordon(ctx context.Context, id int32) error {
	broker := BrokerResource(id)
	if err := c.AlterConfigs(ctx, broker, ConfigChanges{"cordoned.log.dirs": new("*")}); err != nil {
		return err
	}
	if c.refusesReplicasOn(ctx, id) {
		return nil
	}
	// A broker of an earlier release tells the controller only in its next periodic heartbeat.
	configs, err := c.Configs(ctx, broker)
	for _, entry := range configs {
		if entry.Name == "broker.heartbeat.interval.ms" {
			ms, _ := strconv.Atoi(text(entry.Value))
			wait.Sleep(ctx, saturate.Millis(ms))
		}
	}
	return err
}

// refusesReplicasOn reports whether the controller is known to refuse a new replica on a broker.
// No API describes the controller's view of a cordon, so it validates a topic without creating it.
func (c *Client) refusesReplicasOn(ctx context.Context, id int32) bool {
	req := &kmsg.CreateTopicsRequest{TimeoutMillis: timeoutMs(c.cfg.Timeout), ValidateOnly: true}
	req.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic:             "klamm-cordon-check",
		NumPartitions:     -1,
		ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{id}}},
	}}
	resp, err := call(ctx, c, func(ctx context.Context) (*kmsg.CreateTopicsResponse, error) { return req.RequestWith(ctx, c.kgo) })
	return err == nil && len(resp.Topics) == 1 && protocol.Error(resp.Topics[0].ErrorCode) == protocol.ErrInvalidReplicaAssignment
}
