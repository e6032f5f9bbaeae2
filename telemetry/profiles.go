package telemetry

import (
	"cmp"
	"fmt"
	"net/http"
	"runtime"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/base/wait"
)

// ProfilesPath is the prefix of Go's profiles. The paths are those of net/http/pprof, which is not
// used because it also serves the command line, and registers itself in http.DefaultServeMux.
const ProfilesPath = "/debug/pprof/"

// MaxCPUProfile is the longest CPU profile that a client can ask for.
const MaxCPUProfile = 2 * time.Minute

const (
	maxProfiles      = 4         // at a time; fixed, because only operators ask for them
	heapSampleBytes  = 512 << 10 // Go's default
	mutexSampleRatio = 100
	cpuProfile       = "profile"
)

var profileNames = []string{cpuProfile, "heap", "allocs", "goroutine", "mutex"}

// EnableProfiles serves Go's profiles under ProfilesPath. It makes the process sample its
// allocations and lock contention, unless it does so already. Call it before Serve.
func (m *Metrics) EnableProfiles() {
	m.profiles = make(chan struct{}, maxProfiles)
	if runtime.MemProfileRate == 0 {
		runtime.MemProfileRate = heapSampleBytes
	}
	if runtime.SetMutexProfileFraction(-1) == 0 {
		runtime.SetMutexProfileFraction(mutexSampleRatio)
	}
}

func (m *Metrics) serveProfile(w http.ResponseWriter, r *http.Request) {
	name := strings.TrimPrefix(r.URL.Path, ProfilesPath)
	switch {
	case m.profiles == nil:
		http.Error(w, "profiles are disabled; set klamm.metrics.pprof.enable=true", http.StatusNotFound)
		return
	case lacksCertificate(r):
		http.Error(w, "the profiles need a client certificate", http.StatusForbidden)
		return
	case !slices.Contains(profileNames, name):
		http.Error(w, "not found; the profiles are "+strings.Join(profileNames, ", "), http.StatusNotFound)
		return
	}
	select {
	case m.profiles <- struct{}{}:
		defer func() { <-m.profiles }()
	default:
		http.Error(w, fmt.Sprintf("%d profiles are already running; try again later", maxProfiles), http.StatusServiceUnavailable)
		return
	}
	if name == cpuProfile {
		serveCPUProfile(w, r)
	} else {
		serveSnapshot(w, r, pprof.Lookup(name))
	}
}

func serveSnapshot(w http.ResponseWriter, r *http.Request, profile *pprof.Profile) {
	// debug=2 would print the arguments of calls, which can be bytes of a key.
	debug := slices.Index([]string{"0", "1"}, cmp.Or(r.URL.Query().Get("debug"), "0"))
	if debug < 0 || r.URL.Query().Has("seconds") {
		http.Error(w, "this profile takes debug=0 or debug=1, and no seconds", http.StatusBadRequest)
		return
	}
	if r.URL.Query().Get("gc") == "1" {
		runtime.GC() // the heap profile is that of the last collection
	}
	_ = profile.WriteTo(w, debug) // it fails only if the client is gone
}

func serveCPUProfile(w http.ResponseWriter, r *http.Request) {
	seconds, err := strconv.ParseUint(cmp.Or(r.URL.Query().Get("seconds"), "30"), 10, 16)
	length := saturate.Duration(int64(seconds), time.Second)
	if err != nil || length == 0 || length > MaxCPUProfile {
		http.Error(w, fmt.Sprintf("seconds must be from 1 to %.0f", MaxCPUProfile.Seconds()), http.StatusBadRequest)
		return
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(length + writeTimeout)) // it fails only if the client is gone
	if err := pprof.StartCPUProfile(w); err != nil {
		http.Error(w, "a CPU profile is already running; try again later", http.StatusServiceUnavailable)
		return
	}
	defer pprof.StopCPUProfile()
	wait.Sleep(r.Context(), length)
}
