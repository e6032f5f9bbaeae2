package checkpoint

import (
	"maps"
	"slices"
	"testing"

	"github.com/klamm/klamm/internal/logfile/kafkafiles"
)

func FuzzOffsetCheckpoint(f *testing.F) {
	f.Add(kafkafiles.Read(f, RecoveryPointFile))
	f.Add(kafkafiles.Read(f, LogStartOffsetFile))
	f.Add(kafkafiles.Read(f, HighWatermarkFile))
	f.Add([]byte("0\n1\na b 0 1\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		offsets, err := ParseOffsets(data)
		if err != nil {
			return
		}
		again, err := ParseOffsets(AppendOffsets(nil, offsets))
		if err != nil || !maps.Equal(again, offsets) {
			t.Fatalf("%v was written and read as %v, %v", offsets, again, err)
		}
	})
}

func FuzzEpochCheckpoint(f *testing.F) {
	f.Add(kafkafiles.Read(f, "golden-0/"+EpochsFile))
	f.Add([]byte("0\n2\n1 0\n3 20\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		entries, err := ParseEpochs(data)
		if err != nil {
			return
		}
		again, err := ParseEpochs(FormatEpochs(entries))
		if err != nil || !slices.Equal(again, entries) {
			t.Fatalf("%v was written and read as %v, %v", entries, again, err)
		}
	})
}

func FuzzPartitionMetadata(f *testing.F) {
	f.Add(kafkafiles.Read(f, "golden-0/"+PartitionMetadataFile))
	f.Fuzz(func(t *testing.T, data []byte) {
		id, err := ParsePartitionMetadata(data)
		if err != nil {
			return
		}
		if again, err := ParsePartitionMetadata(FormatPartitionMetadata(id)); err != nil || again != id {
			t.Fatalf("%v was written and read as %v, %v", id, again, err)
		}
	})
}
