//go:build integration

package apptest

import (
	"strconv"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// StreamsGroup is the application ID of StreamsCount.
const StreamsGroup = "count"

// StartStreams starts an instance of StreamsCount, which keeps its state directory when
// it is restarted.
func StartStreams(w *harness.World, name, classPath string, settings ...string) *JVM {
	w.T.Helper()
	config := Properties(w.T, append([]string{
		"bootstrap.servers=" + clustertest.Servers(w),
		"application.id=" + StreamsGroup,
		"processing.guarantee=exactly_once_v2",
		"state.dir=" + w.T.TempDir(),
		"commit.interval.ms=300",
		// Without a cache, each input has a result.
		"statestore.cache.max.bytes=0",
	}, settings...)...)
	return StartJVM(w.T, name, classPath, func() []string {
		return []string{"StreamsCount", config, InputTopic, OutputTopic, strconv.Itoa(Keys)}
	})
}
