package repair

import (
	"context"
	"testing"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

func TestWithdrawalSteps(t *testing.T) {
	others := []protocol.NodeID{2}
	for _, c := range []struct {
		condition
		want withdrawalStep
	}{
		{condition{alternatives: others}, stepNone},
		{condition{damaged: true, full: true}, stepNone},
		{condition{damaged: true, alternatives: others}, stepWithdraw},
		{condition{outdated: true}, stepNone},
		{condition{outdated: true, alternatives: others}, stepWithdraw},
		{condition{full: true, alternatives: others}, stepWithdrawIfSpace},
		{condition{withdrawn: true, damaged: true, alternatives: others}, stepNone},
		{condition{withdrawn: true, full: true, alternatives: others}, stepNone},
		{condition{withdrawn: true, full: true, stalls: true, alternatives: others}, stepWithdraw},
		{condition{withdrawn: true, damaged: true}, stepRestore},
		{condition{withdrawn: true, alternatives: others}, stepRestore},
	} {
		if got := c.nextStep(); got != c.want {
			t.Errorf("%+v: step %d, want %d", c.condition, got, c.want)
		}
	}
}

func TestFullReplicaWithdrawsOnlyForOneWithSpace(t *testing.T) {
	const full, nearlyFull, down, spacious = 2, 3, 4, 5
	request := func(_ context.Context, id protocol.NodeID, _ kmsg.Request) (kmsg.Response, error) {
		if id == down {
			return nil, protocol.ErrBrokerNotAvailable
		}
		return &kmsg.DescribeLogDirsResponse{Dirs: []kmsg.DescribeLogDirsResponseDir{{TotalBytes: 100, UsableBytes: 100}, {
			TotalBytes: 100, UsableBytes: map[protocol.NodeID]int64{nearlyFull: 8, spacious: 50}[id],
			Topics: []kmsg.DescribeLogDirsResponseDirTopic{{Topic: "t", Partitions: make([]kmsg.DescribeLogDirsResponseDirTopicPartition, 1)}},
		}}}, nil
	}
	s := New(Config{Request: request}, zerolog.Nop())
	r := assessment{Replica: Replica{TopicPartition: protocol.TopicPartition{Topic: "t"}}}
	for _, id := range []protocol.NodeID{full, nearlyFull, down, spacious} {
		r.alternatives = append(r.alternatives, id)
		if dirs := s.withSpaceElsewhere(t.Context(), []assessment{r}); (len(dirs) > 0) != (id == spacious) {
			t.Errorf("with alternatives %v: %v", r.alternatives, dirs)
		}
	}
}
