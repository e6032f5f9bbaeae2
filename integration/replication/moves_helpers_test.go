//go:build integration

package replication

import (
	"bytes"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/protocol"
)

func setTopic(w *harness.World, topic string, settings ...string) {
	w.T.Helper()
	clustertest.Configure(w, kmsg.ConfigResourceTypeTopic, topic, settings...)
}

func setBroker(w *harness.World, id string, settings ...string) {
	w.T.Helper()
	clustertest.Configure(w, kmsg.ConfigResourceTypeBroker, id, settings...)
}

// isMoving reports whether a reassignment is in progress.
func isMoving(w *harness.World) bool {
	w.T.Helper()
	resp := harness.Ask[*kmsg.ListPartitionReassignmentsResponse](w, kmsg.NewPtrListPartitionReassignmentsRequest())
	if code := protocol.Error(resp.ErrorCode); code != protocol.None {
		w.T.Fatal(code)
	}
	return len(resp.Topics) > 0
}

// produceLarge writes records of 64 KiB.
func produceLarge(w *harness.World, topic string, count int) {
	w.T.Helper()
	value := bytes.Repeat([]byte("klamm "), 64<<10/6)
	var records []*kgo.Record
	for range count {
		records = append(records, &kgo.Record{Topic: topic, Value: value})
	}
	client := w.NewClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer client.Close()
	check.NoError(w.T, client.ProduceSync(w.Within(), records...).FirstErr())
}

// reassignStatus returns the output of klamm partition reassign status.
func reassignStatus(w *harness.World) string {
	w.T.Helper()
	return harness.MustRun(w.T, "reassign", "status", "--bootstrap-server", strings.Join(w.Bootstrap(), ","))
}

// liveBrokers returns the brokers in a Metadata response.
func liveBrokers(w *harness.World) (ids []int32) {
	w.T.Helper()
	for _, b := range harness.Ask[*kmsg.MetadataResponse](w, harness.MetadataRequest("t")).Brokers {
		ids = append(ids, b.NodeID)
	}
	return ids
}
