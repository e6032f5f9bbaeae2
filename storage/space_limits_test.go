package storage

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/rs/zerolog"
)

// The reserve of the test's volume is six units, so that a half and a third of it are whole.
const (
	reserveUnit     = 1000
	testVolumeBytes = 20 * 6 * reserveUnit
)

// leaveFree fills the replica's volume up to that many free bytes.
func (r *testReplica) leaveFree(free int64) {
	r.t.Helper()
	r.mem.SetVolume(testVolumeBytes)
	filler, err := r.mem.Create("/filler")
	check(r.t, err)
	_, usable, _ := r.mem.Space("/")
	check(r.t, filler.Truncate(usable-free))
	check(r.t, filler.Close())
}

func TestEachWriterLeavesItsShareOfTheReserve(t *testing.T) {
	r := emptyReplica(t)
	r.leaveFree(6 * reserveUnit)
	check(t, r.owner.look())
	for by, room := range map[writer]int64{byProducer: 0, byBroker: 3 * reserveUnit, byCoordinator: 4 * reserveUnit} {
		if r.owner.admit(room, by) != nil || r.owner.admit(room+1, by) == nil {
			t.Errorf("writer %d may not write exactly %d bytes", by, room)
		}
	}
	expectEqual(t, "the status", r.owner.SpaceStatus(), SpaceStatus{testVolumeBytes, 6 * reserveUnit, true, true, 3})
}

func TestVolumeIsFullFromItsReserveUntilTwiceThatIsFree(t *testing.T) {
	r := emptyReplica(t)
	var logged messageList
	r.store.log = zerolog.New(io.Discard).Hook(&logged)
	said := ""
	for _, step := range []struct {
		free        int64
		short, full bool
		repairFloor int64
		level       string // of the message, if there is one
	}{
		{testVolumeBytes / 2, false, false, 12 * reserveUnit, ""},
		{testVolumeBytes/2 - 1, true, false, 12 * reserveUnit, "warn"},
		{8 * reserveUnit, true, false, 7 * reserveUnit, ""},
		{6 * reserveUnit, true, true, 3 * reserveUnit, "error"},
		{12 * reserveUnit, true, true, 3 * reserveUnit, "warn"},
		{12*reserveUnit + 2, true, false, 9*reserveUnit + 1, ""},
		{testVolumeBytes / 2, false, false, 12 * reserveUnit, "info"},
	} {
		r.leaveFree(step.free)
		logged.lines = nil
		said = r.store.watch(r.owner, said)
		what := fmt.Sprintf("with %d free bytes, ", step.free)
		level, _, _ := strings.Cut(strings.Join(logged.lines, ""), ":")
		expectEqual(t, what+"the message", level, step.level)
		expectEqual(t, what+"the status", r.owner.SpaceStatus(), SpaceStatus{testVolumeBytes, step.free, step.short, step.full, 0})
		expectEqual(t, what+"the floor of a repair", r.owner.repairFloor(), step.repairFloor)
		expectEqual(t, what+"retention is due", len(r.store.retainNow) > 0, step.short)
		if len(r.store.retainNow) > 0 {
			<-r.store.retainNow
		}
	}
}
