package broker

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire/logreport"
)

func TestPreviousRegistrationOutlastsAControllerFailoverDuringRecovery(t *testing.T) {
	var first, second kmsg.BrokerHeartbeatResponse
	want := logreport.Ack{PreviousEpoch: 7, Served: true}
	want.Tag(&first.UnknownTags)
	logreport.Ack{PreviousEpoch: -1}.Tag(&second.UnknownTags)

	h := new(heartbeater)
	onResponse, _ := h.addLogReport(new(kmsg.BrokerHeartbeatRequest))
	onResponse(&first)
	if got, compares := h.noteAck(&second); got != want || !compares {
		t.Errorf("got %+v and %t, want %+v", got, compares, want)
	}
}
