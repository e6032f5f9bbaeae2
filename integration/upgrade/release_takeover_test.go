//go:build integration

package upgrade

import (
	"testing"

	"github.com/klamm/klamm/integration/harness"
)

// The previous release began the Raft log of a directory of Kafka's with entry 1, although
// that log lacks the inherited metadata. A new voter must get the snapshot.
func TestReleaseControllerThatTookOverKafkasLogTakesNewVoters(t *testing.T) {
	t.Parallel()
	released := harness.Released(t)
	w := harness.NewWorld(t, harness.StartDynamic(t, 1, 1, 1))
	w.CreateOn("inherited", []int32{1})
	first, second := w.Controllers[0], w.Controllers[1]
	second.Stop()
	first.Stop()
	harness.MustRun(t, "migrate", "revert", first.Config()) // leaves the files of a Kafka controller
	first.Use(released)
	first.Restart()
	w.CreateOn("released", []int32{1})
	first.Stop()

	first.Use(harness.Binary(t))
	first.Restart()
	second.WipeDynamic()
	second.Restart()
	harness.MustRun(t, "quorum", "add", "102", "--timeout", w.Patience.String(), "--bootstrap-controller", first.Controller)
	harness.MustRun(t, "quorum", "remove", "101", "--timeout", w.Patience.String(), "--bootstrap-controller", first.Controller)
	w.CreateOn("new", []int32{1})
	w.SameMetadata(w.All()...)
}
