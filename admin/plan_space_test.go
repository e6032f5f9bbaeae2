package admin

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/internal/cluster/balance"
)

func TestPlansDoNotFillADisk(t *testing.T) {
	const gib = 1 << 30
	source := LogDir{Broker: 1, Path: "/a", TotalBytes: 100 * gib, FreeBytes: 50 * gib, Replicas: []ReplicaSize{{Topic: "t", Bytes: 10 * gib}}}
	l := &layout{brokers: []Broker{{ID: 1}, {ID: 2}}, partitions: []balance.Partition{{Topic: "t", Replicas: []int32{1}}}}
	for free, want := range map[int64]string{10 * gib: "broker 2 has room for 9.5 GiB", 15 * gib: "less than an eighth", 50 * gib: ""} {
		plan, err := (&survey{layout: l, disks: disksOf([]LogDir{source, {Broker: 2, TotalBytes: 100 * gib, FreeBytes: free}})}).drain([]int32{1})
		var got string
		if err != nil {
			got = err.Error()
		} else {
			got = strings.Join(plan.Risks, "")
		}
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("with %d bytes free: %q, want %q", free, got, want)
		}
	}
	dirs := []LogDir{source, {Broker: 1, Path: "/b", TotalBytes: 100 * gib, FreeBytes: 10 * gib}}
	if _, err := newDirPlan(1, dirs, map[string][]int32{"t": nil}, "/b/"); err == nil || !strings.Contains(err.Error(), "/b of broker 1 has room for 9.5 GiB") {
		t.Errorf("got %v", err)
	}
}

func TestPlansCountASharedVolumeOnce(t *testing.T) {
	const gib = 1 << 30
	source := LogDir{Broker: 1, Replicas: []ReplicaSize{{Topic: "a", Bytes: 30 * gib}, {Topic: "b", Bytes: 30 * gib}}}
	l := &layout{
		brokers:    []Broker{{ID: 1}, {ID: 2}},
		partitions: []balance.Partition{{Topic: "a", Replicas: []int32{1}}, {Topic: "b", Replicas: []int32{1}}},
	}
	for secondDevice, fits := range map[uint64]bool{1: false, 2: true} {
		_, err := (&survey{layout: l, disks: disksOf([]LogDir{
			source,
			{Broker: 2, Path: "/a", TotalBytes: 100 * gib, FreeBytes: 50 * gib, device: 1},
			{Broker: 2, Path: "/b", TotalBytes: 100 * gib, FreeBytes: 50 * gib, device: secondDevice},
		})}).drain([]int32{1})
		if (err == nil) != fits {
			t.Errorf("with the devices 1 and %d: %v", secondDevice, err)
		}
	}
}

func TestPlansFindADirectoryForEachCopy(t *testing.T) {
	const gib = 1 << 30
	drain := func(sizes ...int64) (*Plan, error) {
		source, l := LogDir{Broker: 1}, &layout{brokers: []Broker{{ID: 1}, {ID: 2}}}
		for i, size := range sizes {
			source.Replicas = append(source.Replicas, ReplicaSize{Topic: "t", Partition: int32(i), Bytes: size * gib})
			l.partitions = append(l.partitions, balance.Partition{Topic: "t", Index: int32(i), Replicas: []int32{1}})
		}
		return (&survey{layout: l, disks: disksOf([]LogDir{
			source,
			{Broker: 2, Path: "/a", TotalBytes: 100 * gib, FreeBytes: 50 * gib},
			{Broker: 2, Path: "/b", TotalBytes: 100 * gib, FreeBytes: 70 * gib},
		})}).drain([]int32{1})
	}
	plan, err := drain(20, 60, 20)
	if err != nil {
		t.Fatal(err)
	}
	var got [3]string
	for _, d := range plan.chosenDirs {
		got[d.Partition] = d.To
	}
	if got != [3]string{"/a", "/b", "/a"} {
		t.Errorf("the copies go to %q", got)
	}
	if _, err := drain(45, 35, 30); err != nil {
		t.Errorf("copies that fit only if the largest takes the smaller directory: %v", err)
	}
	if _, err := drain(55, 55); err == nil || !strings.Contains(err.Error(), "no log directory of broker 2 has room") {
		t.Errorf("got %v", err)
	}
}

func TestCopiesLeaveRoomForTheDirectoriesThatAFileNames(t *testing.T) {
	const gib = 1 << 30
	source, l, file := LogDir{Broker: 1}, &layout{brokers: []Broker{{ID: 1}, {ID: 2}}}, &PlanFile{}
	for i, dir := range []string{anyDir, "/b"} {
		source.Replicas = append(source.Replicas, ReplicaSize{Topic: "t", Partition: int32(i), Bytes: 40 * gib})
		l.partitions = append(l.partitions, balance.Partition{Topic: "t", Index: int32(i), Replicas: []int32{1}})
		file.Partitions = append(file.Partitions,
			PlannedPartition{Topic: "t", Partition: int32(i), Replicas: []int32{2}, LogDirs: []string{dir}})
	}
	plan, err := (&survey{layout: l, disks: disksOf([]LogDir{
		source,
		{Broker: 2, Path: "/a", TotalBytes: 100 * gib, FreeBytes: 50 * gib},
		{Broker: 2, Path: "/b", TotalBytes: 100 * gib, FreeBytes: 70 * gib},
	})}).apply(file, false)
	if err != nil {
		t.Fatal(err)
	}
	if len(plan.chosenDirs) != 1 || plan.chosenDirs[0].To != "/a" {
		t.Errorf("the chosen directories are %+v", plan.chosenDirs)
	}
}

func TestNamedDirectoriesShareTheRoomOfTheirVolume(t *testing.T) {
	const gib = 1 << 30
	source, l, file := LogDir{Broker: 1}, &layout{brokers: []Broker{{ID: 1}, {ID: 2}}}, &PlanFile{}
	for i, dir := range []string{"/a", "/b"} {
		source.Replicas = append(source.Replicas, ReplicaSize{Topic: "t", Partition: int32(i), Bytes: 40 * gib})
		l.partitions = append(l.partitions, balance.Partition{Topic: "t", Index: int32(i), Replicas: []int32{1}})
		file.Partitions = append(file.Partitions,
			PlannedPartition{Topic: "t", Partition: int32(i), Replicas: []int32{2}, LogDirs: []string{dir}})
	}
	for secondDevice, fits := range map[uint64]bool{1: false, 2: true} {
		_, err := (&survey{layout: l, disks: disksOf([]LogDir{
			source,
			{Broker: 2, Path: "/a", TotalBytes: 100 * gib, FreeBytes: 50 * gib, device: 1},
			{Broker: 2, Path: "/b", TotalBytes: 100 * gib, FreeBytes: 50 * gib, device: secondDevice},
			{Broker: 2, Path: "/unused", TotalBytes: 100 * gib, FreeBytes: 100 * gib, device: 3},
		})}).apply(file, false)
		if (err == nil) != fits {
			t.Errorf("with the devices 1 and %d: %v", secondDevice, err)
		}
	}
}
