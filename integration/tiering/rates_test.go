//go:build integration

package tiering

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
)

// At one byte per second, the first segment uses up a limit for longer than a test may run.

func TestUploadRateLimit(t *testing.T) {
	const key = "remote.log.manager.copy.max.bytes.per.second"
	w := startTopic(t, 1, []int32{1}, key+"=1")
	w.put(6)
	w.awaitOffset(requests.EarliestLocal, 10)
	w.mustServe(1, 0)
	w.mustFetchNothing(w.end) // many rounds of tasks pass meanwhile
	check.Equal(t, "the uploaded segments", len(w.bucket.Glob(segmentKeys)), 1)
	clustertest.Configure(w.World, kmsg.ConfigResourceTypeBroker, "", key+"=10000")
	w.awaitOffset(requests.EarliestLocal, 50)
}

func TestDownloadRateLimit(t *testing.T) {
	const key = "remote.log.manager.fetch.max.bytes.per.second"
	w := startTopic(t, 1, []int32{1}, key+"=1")
	w.offload(6)
	w.wantFetch(asConsumer, 0, protocol.None, 0, 60)
	w.mustFetchNothing(30)
	w.mustServe(1, 50)
	w.offload(1)
	clustertest.Configure(w.World, kmsg.ConfigResourceTypeBroker, "", key+"=10000")
	w.mustServe(1, 0)
}

// mustFetchNothing checks that a fetch waits in vain, and gets no error.
func (w *tieredTopic) mustFetchNothing(offset int64) {
	w.T.Helper()
	req := requests.Fetch(events, requests.NoID, requests.From(0, offset))
	req.MinBytes, req.MaxWaitMillis = 1, 500
	p := w.send(w.leader, 12, req).(*kmsg.FetchResponse).Topics[0].Partitions[0]
	wantCode(w.T, "a fetch that waits", p.ErrorCode, protocol.None)
	check.Equal(w.T, "the fetched bytes", len(p.RecordBatches), 0)
}
