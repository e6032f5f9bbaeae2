package remotecheck

import (
	"context"
	"fmt"
	"testing"

	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore/backend"
	"github.com/klamm/klamm/internal/wire/remotereport"
	"github.com/klamm/klamm/protocol"
)

// The manifest lists the offsets below 10 in two missing objects, and the local log begins at 20.
func TestOnlyRetainedRecordsAreFaults(t *testing.T) {
	store, err := backend.Open(backend.Config{URL: "file://" + t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	cluster, topic := remote.Cluster{Store: store, ID: protocol.NewUUID()}, protocol.NewUUID()
	w := remote.Writer{Partition: cluster.Partition(topic, 0)}
	if err := w.TakeOver(t.Context(), remote.Manifest{}); err != nil {
		t.Fatal(err)
	}
	if err := w.Commit(t.Context(), remote.Manifest{End: 10, Segments: []remote.Segment{{End: 10, Bytes: 1, IndexBytes: 1}}}); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		afterwards *remotereport.Partition
		want       string
	}{
		{&remotereport.Partition{}, "[0,10)[0,10)[10,20)"},
		{&remotereport.Partition{LogStartOffset: 9}, "[9,10)[9,10)[10,20)"},
		{&remotereport.Partition{LogStartOffset: 10, LocalStartOffset: 30}, "[10,20)"},
		{&remotereport.Partition{LogStartOffset: 20}, ""},
		{nil, ""},
	} {
		c := Checker{Cluster: cluster, Describe: func(context.Context, remotereport.Partition) (*remotereport.Partition, error) {
			return test.afterwards, nil
		}}
		result := c.Check(t.Context(), remotereport.Partition{TopicID: topic.String(), LocalStartOffset: 20})
		got := result.Error
		for _, f := range result.Faults {
			got += fmt.Sprintf("[%d,%d)", f.From, f.To)
		}
		if got != test.want {
			t.Errorf("with %+v afterwards: got %q, want %q", test.afterwards, got, test.want)
		}
	}
}
