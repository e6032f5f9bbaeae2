package restore

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/internal/remote/point"
)

func TestASampleThatTheBucketRefusesIsAWarning(t *testing.T) {
	bucket := memstore.New()
	bucket.SetFaults(memstore.Faults{Down: true})
	extent := point.Extent{Range: point.Range{Bytes: 68, CRCs: []uint32{0}}, End: 1}
	p := &Plan{Topics: []*Topic{{
		Name: "prices", Partitions: 1, State: absent,
		effective: map[string]string{"cleanup.policy": "delete", "retention.ms": "1000"},
		backup:    &point.Topic{Partitions: []point.Partition{{End: 1, Extents: []point.Extent{extent}}}},
	}}}
	p.store.Backup.Store = bucket
	err := p.warnOfRetention(t.Context())
	if err != nil || len(p.Warnings) != 1 || !strings.HasPrefix(p.Warnings[0], "prices: retention.ms was not checked") {
		t.Errorf("got %v and the warnings %q, want only a warning about the sample", err, p.Warnings)
	}
}
