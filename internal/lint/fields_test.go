package lint

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/storage"
)

// TestDataPathTypesGainNoFields keeps features out of the two types whose locks every request takes.
func TestDataPathTypesGainNoFields(t *testing.T) {
	partition := reflect.TypeFor[replica.Partition]()
	leading, _ := partition.FieldByName("leading")
	following, _ := partition.FieldByName("following")
	for typ, fields := range map[reflect.Type]string{
		partition: `
			tp topicID local events traffic writes tier remoteWakeups mu role err log config waiters move
			truncations rewritten state isr highWatermark leading following`,
		leading.Type:   `since from epochStart followers unflushedFrom unflushedTo acknowledgedTo recoveredTo backlog awaitsManifest replacingLog`,
		following.Type: `leaderHighWatermark hasBacklog appendFailed joinSynced damagedSince unsavedStart matchedIn kept`,
		reflect.TypeFor[storage.Log](): `
			fs opts now log owner damageReported swaps incomplete offloaded confirming auditing audits syncing
			parentSynced incompleteSaved mu path cfg topicID segments leo logStart start offloadedTo oldest flushedTo
			epochs producers replays endedFrom auditBelow countedProducers snapshots snapshotAt dirDirty unread
			compaction trim installing held damage recovered cutting cutPending awaitsResumePoint failed closed
			shared fileOnVolume moveID longFlush`,
	} {
		listed := strings.Fields(fields)
		for field := range typ.Fields() {
			if !slices.Contains(listed, field.Name) {
				t.Errorf("%s has the new field %s, but a feature adds no field unless an append or a read needs it; "+
					"keep the state in the feature's own package, or list the field here and say why in the commit", typ, field.Name)
			}
		}
		for _, name := range listed {
			if _, ok := typ.FieldByName(name); !ok {
				t.Errorf("%s no longer has the field %s; remove it from this list", typ, name)
			}
		}
	}
}
