package decide

import (
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// steps takes one step of the balancer per line: a-0 ACTION REASON [from=N] [to=N] [order=1,2] [now=MS]
// [epoch=N] [controller-epoch=N] [cause-bytes=N] [taken-over]. The epochs default to the current ones.
func (c *cluster) steps(t *testing.T, d *datadriven.TestData) {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	for line := range strings.Lines(d.Input) {
		words := strings.Fields(line)
		name, id := partition(t, d, words[0])
		step := balancerstate.Step{Action: balancerstate.Action(words[1]), ControllerEpoch: c.img.Epoch(), Cause: "planned"}
		step.Reason = balancerstate.Reason(words[2])
		if p, ok := c.img.Partition(protocol.TopicPartition{Topic: name, Partition: id}); ok {
			topic, _ := c.img.Topic(name)
			step.TopicID, step.Epoch = topic.ID.String(), p.PartitionEpoch
		}
		p := kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: id}
		for _, word := range words[3:] {
			key, value, _ := strings.Cut(word, "=")
			n, _ := strconv.Atoi(value)
			switch key {
			case "from":
				step.From = protocol.NodeID(n)
			case "to":
				step.To = protocol.NodeID(n)
			case "order":
				p.Replicas = assignment(0, value).Replicas
			case "now":
				step.NowMs = int64(n)
			case "epoch":
				step.Epoch = protocol.PartitionEpoch(n)
			case "controller-epoch":
				step.ControllerEpoch = protocol.ControllerEpoch(n)
			case "cause-bytes":
				step.Cause = strings.Repeat("x", n)
			case "taken-over":
				step.TakenOver = true
			default:
				d.Fatalf(t, "unknown argument %s", word)
			}
		}
		wire.Balancer.Set(&p.UnknownTags, balancerstate.Encode(step))
		req.Topics = append(req.Topics, kmsg.AlterPartitionAssignmentsRequestTopic{
			Topic:      name,
			Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{p},
		})
	}
	records, resp := AlterPartitionReassignments(c.img, req, c.env)
	c.apply(records)
	for _, topic := range resp.Topics {
		c.result(topic.Topic, topic.Partitions[0].ErrorCode, topic.Partitions[0].ErrorMessage)
	}
}
