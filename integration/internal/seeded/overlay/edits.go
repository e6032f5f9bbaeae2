package main

// checkedRelease is the release of Go with which the edits were checked.
const checkedRelease = "go1.26"

// edit changes one file of the toolchain. The anchor must occur exactly count times.
type edit struct {
	file, anchor string
	// replacement takes the place of the anchor. A $ in it stands for the anchor.
	replacement string
	count       int
}

// additions names the file in added that each package gains.
var additions = map[string]string{
	"runtime":               "runtime.go.txt",
	"internal/runtime/maps": "maps.go.txt",
	"internal/sync":         "internal_sync.go.txt",
	"sync":                  "sync.go.txt",
}

const (
	callBeforeLock = "$\n\tseededBeforeLock(sys.GetCallerPC())"
	importSys      = "$\n\t\"internal/runtime/sys\""
)

var edits = []edit{
	// Go's scheduler sees at most one runnable goroutine of the bubble. When that goroutine parks, exits or
	// yields, the seed chooses the next.
	{"runtime/synctest.go", "\tbubble.now = synctestBaseTime", "$\n\tseededEnter(bubble)\n\tdefer seededLeave(bubble)", 1},
	{"runtime/synctest.go", "runqput(pp, bubble.main,", "seededPut(pp, bubble.main,", 1},
	{"runtime/proc.go", "runqput(mp.p.ptr(), gp,", "seededPut(mp.p.ptr(), gp,", 1},
	{"runtime/proc.go", "runqput(pp, newg,", "seededPut(pp, newg,", 1},
	{"runtime/proc.go", "\n\t\tbubble.decActive()\n", "$\t\tseededEndTurn(bubble)\n", 1},
	{"runtime/proc.go", "\tgdestroy(gp)\n", "\tbubble := gp.bubble\n$\tseededEndTurn(bubble)\n", 1},
	{"runtime/proc.go", "func gosched_m(gp *g) {", "$\n\tseededYield(gp)", 1},

	// The seed orders the cases of a select, and the timers that fire at one instant. The channels of a select are
	// sorted by their age, because their addresses would decide which timer is armed first.
	{"runtime/select.go", "cheaprandn(", "seededSelectOrder(", 1},
	{"runtime/select.go", "sortkey() uintptr {\n\treturn uintptr(unsafe.Pointer(c))", "sortkey() uintptr {\n\treturn c.serial", 1},
	{"runtime/chan.go", "*synctestBubble\n", "$\tserial uintptr\n", 1},
	{"runtime/chan.go", "\tlockInit(&c.lock,", "\tc.serial = seededChannels.Add(1)\n$", 1},
	{"runtime/time.go", "cheaprand()", "seededTimerOrder()", 1},

	// A mutex measures starvation by the bubble's clock.
	{"runtime/sema.go", "func internal_sync_nanotime() int64 {\n\treturn nanotime()", "func internal_sync_nanotime() int64 {\n\treturn seededMutexTime()", 1},

	// A collection empties no sync.Pool during a run.
	{"runtime/mgc.go", "if poolcleanup != nil", "$ && seeded.bubble == nil", 1},

	// The order of a map depends neither on the process nor on addresses. Keys that differ only in their addresses
	// then collide, and so need larger tables.
	{"runtime/alg.go", "func alginit() {", "$\n\tif seededFixHashKeys() {\n\t\treturn\n\t}", 1},
	{"internal/runtime/maps/table.go", "Offset = rand()", "Offset = seededIterationStart()", 2},
	{"internal/runtime/maps/table.go", "maxTableCapacity = 1024", "maxTableCapacity = 8192", 1},
	{"internal/runtime/maps/table.go", "\tt.split(typ, m)", "\tseededCheckSplit(t)\n$", 1},
	{"internal/runtime/maps/table.go", "typ.Hasher(", "seededHashKey(typ, ", 4},
	{"internal/runtime/maps/map.go", "typ.Hasher(", "seededHashKey(typ, ", 5},
	{"internal/runtime/maps/runtime.go", "typ.Hasher(", "seededHashKey(typ, ", 3},
	{"internal/runtime/maps/runtime_fast32.go", "typ.Hasher(", "seededHashKey(typ, ", 4},
	{"internal/runtime/maps/runtime_fast64.go", "typ.Hasher(", "seededHashKey(typ, ", 4},
	{"internal/runtime/maps/runtime_faststr.go", "typ.Hasher(", "seededHashKey(typ, ", 4},
	{"internal/sync/hashtriemap.go", "mapType.Hasher", "seededHasher(mapType.Key)", 1},

	// The global sources of random numbers draw from the seed.
	{"math/rand/rand.go", "runtime_rand runtime.rand", "runtime_rand runtime.seededRand", 1},
	{"math/rand/v2/rand.go", "runtime_rand runtime.rand", "runtime_rand runtime.seededRand", 1},
	{"hash/maphash/maphash_runtime.go", "runtime_rand runtime.rand", "runtime_rand runtime.seededRand", 1},

	// A test can interrupt a goroutine before it takes a lock, unless the goroutine is exempt.
	{"runtime/runtime2.go", "\tbubble  *synctestBubble\n", "$\tisSeededExempt bool\n", 1},
	{"runtime/proc.go", "\tgp.bubble = nil\n", "$\tgp.isSeededExempt = false\n", 1},
	{"sync/mutex.go", "\nimport (", importSys, 1},
	{"sync/mutex.go", "func (m *Mutex) Lock() {", callBeforeLock, 1},
	{"sync/rwmutex.go", "\nimport (", importSys, 1},
	{"sync/rwmutex.go", "func (rw *RWMutex) Lock() {", callBeforeLock, 1},
	{"sync/rwmutex.go", "func (rw *RWMutex) RLock() {", callBeforeLock, 1},
}
