//go:build integration

package integration

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// patience bounds what a test waits for.
const patience = 60 * time.Second

var codecs = []string{"none", "gzip", "snappy", "lz4", "zstd"}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

// TestFranzRoundTrip: 100,000 records with keys and headers in each codec, from
// an idempotent producer that pipelines, come back equal and in order.
func TestFranzRoundTrip(t *testing.T) {
	n := harness.Start(t)
	recs := clustertest.Sample(100_000)
	for _, codec := range codecs {
		t.Run(codec, func(t *testing.T) {
			topic := "franz-" + codec
			clustertest.CreateTopic(n.World(), topic, 1)
			clustertest.Write(n.World(), topic, recs, kgo.ProducerBatchCompression(clustertest.Codecs[codec]))
			clustertest.MustRead(n.World(), topic, recs)
			if end := n.World().Ends(topic)[0]; end != int64(len(recs)) {
				t.Errorf("the log ends at %d", end)
			}
		})
	}
}
