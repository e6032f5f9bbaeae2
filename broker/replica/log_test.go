package replica

import (
	"testing"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

func TestForeignLogKeepsTheFeaturesThatItImplements(t *testing.T) {
	for name, c := range map[string]struct {
		wrap  func(*storage.Log) Log
		guard protocol.Error
	}{
		"only Log":    {func(l *storage.Log) Log { return struct{ Log }{l} }, protocol.ErrInvalidTxnState},
		"all methods": {func(l *storage.Log) Log { return struct{ *storage.Log }{l} }, protocol.None},
	} {
		_, p := formerLeader(t)
		p.log = resolveLog(c.wrap(p.log.local()))
		got, err := p.Fetch(FetchRequest{MaxBytes: 1 << 20, Replica: protocol.NoNode, ReadCommitted: true, LastFetchedEpoch: -1})
		if err != nil || got.Records == nil {
			t.Fatalf("%s: fetched %+v, %v", name, got, err)
		}
		got.Records.Release()
		if _, err := p.GuardTransaction(batch.Producer{ID: 1}, false); protocol.CodeOf(err) != c.guard {
			t.Errorf("%s: GuardTransaction returns %v, want %v", name, err, c.guard)
		}
		if _, err := p.ReadOutline(0, storage.OutlineRequest{MaxBytes: 1 << 20}); err == nil {
			t.Errorf("%s: a share group can read", name)
		}
	}
}
