//go:build integration

package operations

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/internal/base/pagetest"
)

// site is a running console.
type site struct {
	*harness.World
	*pagetest.Site
	process *harness.Process
}

// startSite runs a command that prints a console's address.
func startSite(w *harness.World, args ...string) *site {
	w.T.Helper()
	var url atomic.Pointer[string]
	p := harness.StartProcess(w.T, "console", append([]string{harness.Binary(w.T)}, args...), func(line string) {
		if _, address, ok := strings.Cut(line, " is at "); ok {
			url.Store(new(strings.TrimSpace(address)))
		}
	})
	w.T.Cleanup(func() { p.Terminate(time.Minute) })
	w.Await("the console's address", func() bool { return url.Load() != nil })
	return &site{w, pagetest.New(w.T, *url.Load()), p}
}

func startConsole(w *harness.World, flags ...string) *site {
	w.T.Helper()
	return startSite(w, append([]string{"console", "-b", w.Bootstrap()[0], "--listen", "localhost:0", "--sample-interval", "100ms", "--timeout", "1m"}, flags...)...)
}
