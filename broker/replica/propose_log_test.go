package replica

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// One AlterPartition request causes one log line, however many partitions it has.
func TestOneLogLinePerAlterPartitionRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &fakeController{requests: make(chan *kmsg.AlterPartitionRequest, 1)}
		d.respond = func(req *kmsg.AlterPartitionRequest) (kmsg.Response, error) {
			resp := alterResponse(req, protocol.None, 1)
			resp.Topics[0].Partitions[0].ErrorCode = int16(protocol.ErrIneligibleReplica)
			return resp, nil
		}
		var lines strings.Builder
		m := NewManager(Config{Node: 1, ISR: ISRConfig{
			Controller: d, Epoch: func() protocol.BrokerEpoch { return 11 },
		}}, zerolog.New(&lines).Level(zerolog.InfoLevel))
		m.image.Store(metadata.Empty())
		for i := range int32(1000) {
			p := newPartition(protocol.TopicPartition{Topic: "t", Partition: i}, protocol.UUID{1}, 1, &TopicConfig{MinInSyncReplicas: 1}, m)
			p.become(registration(1, 0, 1, 2), actionLead, &fakeLog{}, 0)
			p.log.(*fakeLog).leo = 1 // broker 2 never fetches that record
			m.proposer.add(p)
		}
		time.Sleep(time.Second)
		m.propose(t.Context())
		const want = `{"level":"info","component":"replica","partitions":1000,"smaller":1000,"not_taken":1,` +
			`"first":["t-0 [1]: INELIGIBLE_REPLICA","t-1 [1]: NONE","t-2 [1]: NONE"],"message":"requested ISR changes"}` + "\n"
		if got := lines.String(); got != want {
			t.Errorf("the log has\n%.2000swant\n%s", got, want)
		}
	})
}
