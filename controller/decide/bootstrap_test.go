package decide

import (
	"slices"
	"testing"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
)

func TestBootstrapBeginsWithTheMetadataVersionInATransactionIfThatAllowsOne(t *testing.T) {
	minISR := &record.Config{ResourceType: metadata.ResourceBroker, Name: minISRKey, Value: new("2")}
	elr := &record.FeatureLevel{Name: feature.ELR, Level: 1}
	for level, hasTransaction := range map[feature.Level]bool{7: false, feature.Latest: true} {
		version := &record.FeatureLevel{Name: feature.MetadataVersion, Level: int16(level)}
		records := Bootstrap([]record.Record{minISR, elr, version}, Env{})
		if _, begins := records[0].(*record.BeginTransaction); begins != hasTransaction {
			t.Fatalf("at level %d, the first record is %T", level, records[0])
		}
		if hasTransaction {
			records = records[1 : len(records)-1]
		}
		if !slices.Equal(records, []record.Record{version, elr, minISR}) {
			t.Errorf("at level %d, the records are %+v", level, records)
		}
	}
}
