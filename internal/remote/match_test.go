package remote

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// matchByLookup is Match by its definition: it looks up every change of an epoch in both histories.
func matchByLookup(m *Manifest, r Replica) int64 {
	end := min(m.End, r.LEO)
	for _, e := range slices.Concat(m.Epochs, r.Epochs) {
		ours, theirs := storage.EpochAt(m.Epochs, e.Start), storage.EpochAt(r.Epochs, e.Start)
		tooLate := theirs < 0 && len(r.Epochs) > 0 && ours > r.Epochs[0].Epoch
		if theirs > m.LastEpoch || ours >= 0 && theirs >= 0 && ours != theirs || tooLate {
			end = min(end, e.Start)
		}
	}
	return end
}

func TestMatchAgreesWithALookupOfEveryEpoch(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 0))
	history := func() (entries []storage.EpochEntry) {
		e := storage.EpochEntry{Epoch: -1, Start: -1}
		for range rng.IntN(5) {
			e.Epoch += protocol.LeaderEpoch(1 + rng.IntN(2))
			e.Start += 1 + rng.Int64N(2)
			entries = append(entries, e)
		}
		return entries
	}
	for range 20_000 {
		m := &Manifest{Epochs: history(), End: rng.Int64N(10), LastEpoch: protocol.LeaderEpoch(rng.IntN(8))}
		r := Replica{Epochs: history(), LEO: rng.Int64N(10)}
		if got, want := m.Match(r), matchByLookup(m, r); got != want {
			t.Fatalf("%+v and %+v match up to %d, want %d", m, r, got, want)
		}
	}
}

func TestMatchCopiesNoHistory(t *testing.T) {
	const epochs = 2400
	m := &Manifest{End: epochs, LastEpoch: epochs - 1}
	for i := range epochs {
		m.Epochs = append(m.Epochs, storage.EpochEntry{Epoch: protocol.LeaderEpoch(i), Start: int64(i)})
	}
	var match int64
	allocations := testing.AllocsPerRun(1, func() { match = m.Match(Replica{Epochs: m.Epochs, LEO: epochs}) })
	if match != epochs || allocations > 0 {
		t.Errorf("matches up to %d, with %v allocations", match, allocations)
	}
}
