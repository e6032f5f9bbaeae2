package resources

import (
	"math"
	"strings"
	"testing"
	"testing/fstest"
)

func TestLowestMemoryLimitApplies(t *testing.T) {
	const none = math.MaxInt64
	for _, tt := range []struct {
		name          string
		files         map[string]string
		data, goLimit int64
		want          int64
		source        string
	}{
		{"no limit", nil, none, none, 8192 * mib, "physical memory"},
		{"no proc", map[string]string{"proc/meminfo": ""}, none, none, assumedMemory, "assumed"},
		{"cgroup v2 ancestor", map[string]string{
			"proc/self/cgroup":                 "0::/pod/app\n",
			"sys/fs/cgroup/pod/app/memory.max": "max\n",
			"sys/fs/cgroup/pod/memory.max":     "536870912\n",
		}, none, 1024 * mib, 512 * mib, "cgroup"},
		{"cgroup v1 without a namespace", map[string]string{
			"proc/self/cgroup":                           "5:cpu,cpuacct:/docker/a\n4:memory:/docker/a\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "268435456\n",
		}, none, none, 256 * mib, "cgroup"},
		{"rlimit", nil, 700 * mib, none, 700 * mib, "RLIMIT_DATA"},
		{"runtime", nil, 700 * mib, 400 * mib, 400 * mib, "GOMEMLIMIT"},
	} {
		root := fstest.MapFS{"proc/meminfo": {Data: []byte("MemTotal:  8388608 kB\nMemFree: 1 kB\n")}}
		for name, content := range tt.files {
			root[name] = &fstest.MapFile{Data: []byte(content)}
		}
		if got := memoryLimit(root, tt.data, tt.goLimit); got.MemoryBytes != tt.want || got.MemorySource != tt.source {
			t.Errorf("%s: got %+v, want %d from %s", tt.name, got, tt.want, tt.source)
		}
	}
}

func TestBudgetLeavesDescriptorsUnassigned(t *testing.T) {
	for _, descriptors := range []int{256, 1024, 65536, maxDescriptors} {
		b := Limits{Descriptors: descriptors, MemoryBytes: 512 * mib}.Budget()
		broker, controller := b.Connections(true, true)
		if left := descriptors - b.StorageFiles - broker - controller; left < descriptors/8 {
			t.Errorf("%d of %d descriptors are unassigned: %+v", left, descriptors, b)
		}
	}
}

func FuzzCgroupFiles(f *testing.F) {
	f.Add("0::/../a\n4:memory:/b\n")
	f.Fuzz(func(t *testing.T, membership string) {
		for _, file := range cgroupFiles(membership) {
			if !strings.HasPrefix(file, "sys/fs/cgroup/") {
				t.Errorf("%q is outside the cgroup mount", file)
			}
		}
	})
}
