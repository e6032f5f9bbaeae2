//go:build integration

package replication

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/protocol"
)

// setConfigs sets configs, "KEY=VALUE", or removes them, "KEY". A broker's are asked of
// itself, as Kafka wants it.
func setConfigs(w *harness.World, kind kmsg.ConfigResourceType, resource string, settings ...string) {
	w.T.Helper()
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kind, resource
	for _, setting := range settings {
		c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		key, value, ok := strings.Cut(setting, "=")
		if c.Name, c.Op = key, kmsg.IncrementalAlterConfigOpDelete; ok {
			c.Op, c.Value = kmsg.IncrementalAlterConfigOpSet, &value
		}
		r.Configs = append(r.Configs, c)
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = append(req.Resources, r)
	var resp *kmsg.IncrementalAlterConfigsResponse
	if id, err := strconv.Atoi(resource); kind == kmsg.ConfigResourceTypeBroker && err == nil {
		resp = harness.AskAt[*kmsg.IncrementalAlterConfigsResponse](w, int32(id), req)
	} else {
		resp = harness.Ask[*kmsg.IncrementalAlterConfigsResponse](w, req)
	}
	if code := protocol.Error(resp.Resources[0].ErrorCode); code != protocol.None {
		w.T.Fatalf("set %v of %q: %v", settings, resource, code)
	}
}

func setTopic(w *harness.World, topic string, settings ...string) {
	w.T.Helper()
	setConfigs(w, kmsg.ConfigResourceTypeTopic, topic, settings...)
}

func setBroker(w *harness.World, id string, settings ...string) {
	w.T.Helper()
	setConfigs(w, kmsg.ConfigResourceTypeBroker, id, settings...)
}

// isMoving tells whether a partition is on its way.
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
	if err := client.ProduceSync(w.Within(), records...).FirstErr(); err != nil {
		w.T.Fatal(err)
	}
}

// reassignStatus is what klamm says of the moves.
func reassignStatus(w *harness.World) string {
	w.T.Helper()
	return harness.MustRun(w.T, "reassign", "status", "--bootstrap-server", strings.Join(w.Bootstrap(), ","))
}

func saysLines(w *harness.World, out string, lines ...string) {
	w.T.Helper()
	for _, line := range lines {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), line) {
			w.T.Errorf("no %q in:\n%s", line, out)
		}
	}
}

// liveBrokers are the brokers that the metadata has.
func liveBrokers(w *harness.World) (ids []int32) {
	w.T.Helper()
	for _, b := range harness.Ask[*kmsg.MetadataResponse](w, harness.MetadataRequest("t")).Brokers {
		ids = append(ids, b.NodeID)
	}
	return ids
}
