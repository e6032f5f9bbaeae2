package balancer

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

func TestRepairsCountTheCopiesInProgressForEachDirectory(t *testing.T) {
	w := newWorld(t, balancerstate.RepairOnly, "", "", "", "")
	w.create("orders", gib, slices.Repeat([][]protocol.NodeID{on(1, 2, 3)}, 4)...)
	w.mount(4, 1, 2, 3) // half a GiB of each is not usable
	w.frozen = true
	w.fence(3)
	w.run(delay + 2*interval)
	w.wantStatus("repair copying 3", "repair blocked 1")
	for i, dir := range w.disksOf(4, true).online {
		if dir.Logs != i {
			t.Errorf("%s has %d copies, want %d", dir.Path, dir.Logs, i)
		}
	}
}

func TestReliefLeavesNoDirectoryOfItsTargetShort(t *testing.T) {
	w := newWorld(t, balancerstate.RepairOnly, "", "", "")
	w.create("orders", 30*gib, on(1, 2))
	w.mount(2, 40)
	w.mount(3, 40, 40)
	w.run(time.Hour)
	w.wantNoMove()
	w.wantStatus("relief blocked")
}

func TestCancellationNamesTheTroubleOfTheTarget(t *testing.T) {
	for want, prepare := range map[string]func(*world){
		"is down":                           func(w *world) { w.fence(4) },
		"is short of space":                 func(w *world) { w.mount(4, 0, 100) },
		"has a damaged replica":             func(w *world) { w.damaged[protocol.TopicPartition{Topic: "orders"}] = true },
		"has taken the new replica offline": func(*world) {},
	} {
		w := repairing(t)
		w.withdraw(w.partition("orders", 0), 4, 1, 2)
		prepare(w)
		w.run(6 * time.Minute)
		if !slices.Contains(w.causes, "balancer: move cancelled, because broker 4 "+want) {
			t.Errorf("the causes are %q, want %q", w.causes, want)
		}
	}
}

func TestDirectoriesOnOneVolumeCountOnce(t *testing.T) {
	dirs := []kmsg.DescribeLogDirsResponseDir{
		{Dir: "/cordoned", TotalBytes: 1000, UsableBytes: 500, IsCordoned: true},
		{Dir: "/first", TotalBytes: 1000, UsableBytes: 500},
		{Dir: "/second", TotalBytes: 1000, UsableBytes: 499},
		{Dir: "/quota", TotalBytes: 1000, UsableBytes: 900},
		{Dir: "/other", TotalBytes: 1000, UsableBytes: 500},
	}
	if got := newDisks(dirs).online; len(got) != len(dirs) {
		t.Errorf("without device numbers, the disks are %v", got)
	}
	for i, device := range []uint64{1, 1, 1, 1, 2} {
		wire.SetDevice(&dirs[i], device)
	}
	d := newDisks(dirs)
	var paths []string
	for _, disk := range d.open {
		paths = append(paths, disk.Path)
	}
	if !slices.Equal(paths, []string{"/first", "/quota", "/other"}) || !slices.Equal(d.online, d.open) {
		t.Errorf("the open disks are %v of %v", d.open, d.online)
	}
}
