package remote

import (
	"testing"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// A replica that has lost its log start offset in a crash knows no epoch below its local records.
func TestMatchEndsAtAnEpochThatIsLaterThanTheReplicasFirst(t *testing.T) {
	m := Manifest{LogStartOffset: 9, End: 18, LastEpoch: 3, Epochs: []storage.EpochEntry{{Epoch: 2, Start: 9}, {Epoch: 3, Start: 11}}}
	for first, want := range map[protocol.LeaderEpoch]int64{1: 9, 2: 11, 3: 18, 4: 18} {
		r := Replica{LocalStart: 18, LEO: 25, Epochs: []storage.EpochEntry{{Epoch: first, Start: 18}, {Epoch: 5, Start: 21}}}
		if got := m.Match(r); got != want {
			t.Errorf("a replica that begins in epoch %d matches up to offset %d, want %d", first, got, want)
		}
	}
}
