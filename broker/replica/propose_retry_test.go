package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

func TestProposalIsRepeatedOnlyWhileItsOutcomeIsUnknown(t *testing.T) {
	withCode := func(code protocol.Error, partitionEpoch int32) func(*kmsg.AlterPartitionRequest) kmsg.Response {
		return func(req *kmsg.AlterPartitionRequest) kmsg.Response { return alterResponse(req, code, partitionEpoch) }
	}
	fixed := func(resp kmsg.Response) func(*kmsg.AlterPartitionRequest) kmsg.Response {
		return func(*kmsg.AlterPartitionRequest) kmsg.Response { return resp }
	}
	for name, c := range map[string]struct {
		respond                func(*kmsg.AlterPartitionRequest) kmsg.Response
		isRepeated, isProposed bool
		failures               int64
	}{
		"accepted":           {withCode(protocol.None, 1), false, true, 0},
		"without an effect":  {withCode(protocol.None, 0), false, false, 0},
		"rejected":           {withCode(protocol.ErrInvalidRequest, 0), false, false, 1},
		"outdated":           {withCode(protocol.ErrInvalidUpdateVersion, 0), false, true, 1},
		"an unknown error":   {withCode(protocol.ErrUnknownServerError, 0), true, true, 2},
		"no result":          {fixed(&kmsg.AlterPartitionResponse{}), true, true, 0},
		"a top-level error":  {fixed(&kmsg.AlterPartitionResponse{ErrorCode: int16(protocol.ErrNotController)}), true, true, 2},
		"of some other type": {fixed(&kmsg.MetadataResponse{}), true, true, 2},
	} {
		t.Run(name, func(t *testing.T) {
			controller := &fakeController{respond: func(req *kmsg.AlterPartitionRequest) (kmsg.Response, error) { return c.respond(req), nil }}
			proposing(t, controller, func(m *Manager, p *Partition, _ *fakeLog) {
				<-controller.requests // The follower never fetches, so the leader proposes to remove it.
				time.Sleep(proposalRetry * 3 / 2)
				synctest.Wait()
				wantEqual(t, "repeated", len(controller.requests) > 0, c.isRepeated)
				wantEqual(t, "the failures", m.isrs.failed.Load(), c.failures)
				p.mu.Lock()
				defer p.mu.Unlock()
				wantEqual(t, "still proposed", p.isr.proposed != nil, c.isProposed)
			})
		})
	}
}
