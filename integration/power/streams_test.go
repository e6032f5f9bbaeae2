//go:build integration

package power

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/apptest"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/checkout"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/loopdisk"
)

// Only the application's own topics are in flush mode, and no operator acts.
func TestStreamsCountsExactlyOnceThroughOutages(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, fs loopdisk.FileSystem) {
		const outages = 10
		s := startSite(t, fs, 3)
		s.Patience = 3 * time.Minute
		clustertest.CreateOnAll(s.World, apptest.InputTopic, apptest.Partitions, flushMode)
		clustertest.CreateOnAll(s.World, apptest.OutputTopic, apptest.Partitions, flushMode)
		// With RocksDB, the application keeps its transactional ID when it starts again.
		pom := checkout.Path(t, "integration/clients/testdata/applications/streams/rocksdb-pom.xml")
		app := apptest.StartStreams(s.World, "streams", harness.JavaClassPath(t, pom, "StreamsCount.java"),
			"topic."+flushMode, // for the changelog and the repartition topic
			// A static member takes over from its predecessor without waiting for the session timeout.
			"group.instance.id=streams",
		)
		input, output := apptest.FeedTopic(s.World), apptest.StartReader(s.World, apptest.OutputTopic)
		s.superviseUntil(app, output, input.Count()+apptest.Partitions)

		for n := 1; n <= outages; n++ {
			// The delay spreads the cuts over the phases of a transaction.
			time.Sleep(rand.N(time.Second))
			cut(s.machines...)
			t.Logf("cut %d at input %d", n, input.Count())
			if n%3 == 0 { // The outage hits the application's process too.
				app.Kill()
				app.Start()
			}
			s.Restart()
			s.superviseUntil(app, output, input.Count()+apptest.Partitions)
		}

		input.Stop()
		s.superviseUntil(app, output, input.Count())
		// A new reader depends on what the last leaders have recovered about aborted transactions.
		for _, reader := range []*apptest.Reader{output, apptest.StartReader(s.World, apptest.OutputTopic)} {
			s.Await("a reader to reach the high watermarks", func() bool {
				return reader.Current().Position == apptest.Offsets(s.Ends(apptest.OutputTopic))
			})
			check.NoError(t, apptest.Counted(reader.All(), input.Count()))
		}
		t.Logf("%d exact results, %d aborted records", input.Count(), output.Current().Aborted)
		s.awaitHealthy()
	})
}

// superviseUntil waits until a number of inputs have results. It restarts the application if that exits.
func (s *site) superviseUntil(app *apptest.JVM, output *apptest.Reader, inputs int) {
	s.T.Helper()
	s.eventually(func() error {
		if s.T.Failed() {
			s.T.FailNow()
		}
		if app.Exited() {
			s.T.Log("the application has exited, and starts again")
			app.Start()
		}
		if progress := output.Current(); progress.FirstMissing < inputs {
			return fmt.Errorf("the reader is at %+v, want the results of %d inputs", progress, inputs)
		}
		return nil
	})
}
