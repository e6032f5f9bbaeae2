package api

import (
	"testing"

	"github.com/klamm/klamm/broker/internal/fetch"
	"github.com/klamm/klamm/broker/internal/share/sharestate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

func TestShareErrorThatIsNotAboutLeadershipNamesNoLeader(t *testing.T) {
	leader, epoch := redirect(new(fetch.Leaders), metadata.Empty(), sharestate.Partition{}, "", protocol.ErrKafkaStorageError)
	if leader != -1 || epoch != -1 {
		t.Errorf("got leader %d in epoch %d", leader, epoch)
	}
}
