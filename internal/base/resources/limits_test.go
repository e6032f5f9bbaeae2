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
		{"cgroup v1 below a hidden parent", map[string]string{
			"proc/self/cgroup":                           "4:memory:/ecs/task/app\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
			"sys/fs/cgroup/memory/memory.stat":           "cache 4096\nhierarchical_memory_limit 536870912\nhierarchical_memsw_limit 1\n",
		}, none, none, 512 * mib, "cgroup"},
		{"cgroup v1 without any limit", map[string]string{
			"proc/self/cgroup":                 "4:memory:/\n",
			"sys/fs/cgroup/memory/memory.stat": "hierarchical_memory_limit 9223372036854771712\n",
		}, none, none, 8192 * mib, "physical memory"},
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

func TestRemoteWorkFollowsTheScarcestResource(t *testing.T) {
	minimum := Remote{Uploads: 4, Downloads: 64, Lookups: 8, Tasks: 16, Requests: 128, RestoreBytes: 64 * mib}
	for _, tt := range []struct {
		limits Limits
		want   Remote
	}{
		{Limits{}, minimum},
		{Limits{Processors: 2, MemoryBytes: 64 << 30, Descriptors: 65536}, minimum},
		{Limits{Processors: 192, MemoryBytes: 512 * mib, Descriptors: 65536}, minimum},
		{Limits{Processors: 192, MemoryBytes: 64 << 30, Descriptors: 1024}, minimum},
		{
			Limits{Processors: 32, MemoryBytes: 64 << 30, Descriptors: 65536},
			Remote{Uploads: 64, Downloads: 256, Lookups: 32, Tasks: 64, Requests: 2048, RestoreBytes: 1024 * mib},
		},
	} {
		got := tt.limits.Budget().Remote
		if got.MaxUploads < got.Uploads || got.Indexers < 1 || got.Connections < got.Requests {
			t.Errorf("%+v: one limit of %+v defeats another", tt.limits, got)
		}
		if got.MaxUploads, got.Indexers, got.Connections = 0, 0, 0; got != tt.want {
			t.Errorf("%+v: got %+v, want %+v", tt.limits, got, tt.want)
		}
	}
}

func TestSharedMemoryGrowsWithTheMachineButOneRequestDoesNot(t *testing.T) {
	b := Limits{MemoryBytes: 256 << 30}.Budget()
	if b.RequestBytes != 64<<30 || b.CodecBytes != 32<<30 || b.RemoteReadBytes != 16<<30 || b.SingleRequestBytes != 1<<30 {
		t.Errorf("got %+v", b)
	}
}

func TestLargeBuffersOfConnectionsFollowTheProcessors(t *testing.T) {
	for _, tt := range []struct {
		limits       Limits
		tls, copying int64
	}{
		{Limits{Processors: 2, MemoryBytes: 24 << 30}, 8 * mib, 8 * mib},
		{Limits{Processors: 32, MemoryBytes: 256 << 30}, 128 * mib, 128 * mib},
		{Limits{Processors: 32, MemoryBytes: 512 * mib}, 8 * mib, 4 * mib},
	} {
		if b := tt.limits.Budget(); b.TLSBufferBytes != tt.tls || b.CopyBufferBytes != tt.copying {
			t.Errorf("%+v gets %d bytes for TLS and %d for copies", tt.limits, b.TLSBufferBytes, b.CopyBufferBytes)
		}
	}
}
