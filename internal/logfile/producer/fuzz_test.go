package producer

import (
	"bytes"
	"testing"

	"github.com/klamm/klamm/internal/logfile/kafkafiles"
)

// A snapshot that parses survives a round trip.
func FuzzProducerSnapshot(f *testing.F) {
	f.Add(kafkafiles.Read(f, "golden-0/00000000000000000018.snapshot"))
	f.Add(kafkafiles.Read(f, "golden-0/00000000000000000042.snapshot"))
	f.Add(AppendSnapshot(nil, NewState()))
	f.Fuzz(func(t *testing.T, data []byte) {
		producers, err := ParseSnapshot(data)
		if err != nil {
			return
		}
		state := NewState()
		for _, p := range producers {
			state.Load(p)
		}
		again, err := ParseSnapshot(AppendSnapshot(nil, state))
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range again {
			if *state.ByID[p.ID] != p {
				t.Fatalf("%+v was written and read as %+v", *state.ByID[p.ID], p)
			}
		}
	})
}

func FuzzTxnIndex(f *testing.F) {
	f.Add(kafkafiles.Read(f, "golden-0/00000000000000000018.txnindex"))
	f.Fuzz(func(t *testing.T, data []byte) {
		txns, err := ParseAborted(data)
		if err == nil && !bytes.Equal(AppendAborted(nil, txns), data) {
			t.Fatalf("%x is read as %+v", data, txns)
		}
	})
}
