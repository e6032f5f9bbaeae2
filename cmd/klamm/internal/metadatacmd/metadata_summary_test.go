package metadatacmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// troubledCluster has 30 brokers and 30 topics of 50 partitions. Broker 29 is fenced, and topic t29 is
// under-replicated. The texts that clients choose have control characters.
func troubledCluster(t *testing.T) *metadata.Image {
	delta := metadata.NewDelta(metadata.Empty())
	replay := func(rec record.Record) {
		if err := delta.Replay(rec); err != nil {
			t.Fatal(err)
		}
	}
	text, replicas := "a\x1b[2J\nb", []protocol.NodeID{1, 2}
	for i := range 30 {
		id, name, isr := protocol.UUID{byte(i + 1)}, fmt.Sprint("t", i), replicas
		if i == 29 {
			isr = isr[:1]
		}
		replay(&record.RegisterBroker{BrokerID: protocol.NodeID(i), Fenced: i == 29, Rack: &text})
		replay(&record.Topic{Name: name, TopicID: id})
		replay(&record.Config{ResourceType: metadata.ResourceTopic, ResourceName: name, Name: text, Value: &text})
		for p := range int32(50) {
			replay(&record.Partition{TopicID: id, PartitionID: p, Replicas: replicas, ISR: isr, Leader: 1})
		}
	}
	return delta.Apply(1, 1, 0)
}

func TestSummaryFitsAScreenOrHasALineForEachObject(t *testing.T) {
	img := troubledCluster(t)
	for _, test := range []struct {
		name  string
		lines int
		want  []string
	}{
		{"", 22, []string{"0 offline, 50 under-replicated", "ENDPOINTS\n29 ", "CONFIGS\nt29 ", "and 25 more"}},
		{"brokers", 1 + 30, nil},
		{"brokers/29", 1 + 1, []string{"fenced"}},
		{"topics", 1 + 30, nil},
		{"t29", 5 + 50, []string{"under-replicated"}},
	} {
		var out strings.Builder
		if err := printSummary(&out, img, test.name, inspect.Options{}); err != nil {
			t.Fatal(err)
		}
		if got := out.String(); strings.Count(got, "\n") != test.lines || strings.Contains(got, "\x1b") {
			t.Errorf("%q: want %d lines without control characters, got %q", test.name, test.lines, got)
		}
		for _, want := range test.want {
			if !strings.Contains(out.String(), want) {
				t.Errorf("%q: %q is missing in\n%s", test.name, want, &out)
			}
		}
	}
}
