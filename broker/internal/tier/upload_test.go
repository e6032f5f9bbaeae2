package tier

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/internal/datatest"
	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// leaderTask returns a task of the partition in /ample.
func leaderTask(s *Service) task {
	p, _ := s.cfg.Replicas().Partition(protocol.UUID{1}, 1)
	k := s.newTask(s.partition(p))
	k.turn = &uploadTurn{leaveRateQueue: func() {}}
	k.openWriter()
	k.t.StartServing(k.LeaderEpoch)
	return k
}

func TestRetentionThatOvertakesAnUploadIsNoFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newLeader(t, true)
		k := leaderTask(s)
		must(t, k.takeOver(t.Context()))
		for range 3 {
			_, err := k.t.AppendAsLeader(datatest.PlainBatch(1), false, storage.AppendOptions{})
			must(t, err)
			must(t, k.Log.Roll())
		}
		k.turn.leaveRateQueue = func() { // after the first segment is opened
			must(t, k.Log.AdvanceLogStart(2))
			_, err := k.Log.DeleteSegmentsBelowStart()
			must(t, err)
		}
		if more, err := k.upload(t.Context()); !more || err != nil {
			t.Errorf("the overtaken upload returned %t and %v, want another turn and no error", more, err)
		}
		_, err := k.upload(t.Context())
		must(t, err)
		if m := k.t.writer.Manifest; len(m.Segments) != 1 || m.Segments[0].Base != 2 || m.End != 3 {
			t.Errorf("the manifest has %+v, want the segment that retention has left", m.Segments)
		}
	})
}

func TestOnlyAnUnexpectedLackOfRecordsIsAWarning(t *testing.T) {
	for _, restoring := range []bool{false, true} {
		var logged bytes.Buffer
		s := newLeader(t, true)
		s.log = zerolog.New(&logged)
		k := leaderTask(s)
		k.Config = new(*k.Config)
		k.Config.Restoring = restoring
		must(t, k.continueFromBucket(t.Context(), &remote.Manifest{LogStartOffset: 5, End: 5}, remote.ReplicaOf(k.Log), 0))
		if warns := strings.Contains(logged.String(), `"level":"warn"`); warns == restoring {
			t.Errorf("during a restore: %t; the log has %s", restoring, &logged)
		}
	}
}

func TestAnUploadIsRetriedUnderTheSameKeyUntilACommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newLeader(t, true)
		k, store := leaderTask(s), s.cfg.Store.(*memstore.Store)
		must(t, k.takeOver(t.Context()))
		_, err := k.t.AppendAsLeader(datatest.PlainBatch(1), false, storage.AppendOptions{})
		must(t, err)
		must(t, k.Log.Roll())
		copiesAfter := func(attempts int) (copies int) {
			store.SetFaults(memstore.Faults{LoseResponse: 1})
			for range attempts {
				if _, err := k.upload(t.Context()); !errors.Is(err, memstore.ErrInjected) {
					t.Fatalf("the upload returned %v", err)
				}
			}
			store.SetFaults(memstore.Faults{})
			objects, err := store.List(t.Context(), objectstore.Query{})
			must(t, err)
			return len(slices.DeleteFunc(objects, func(o objectstore.Object) bool { return !strings.HasSuffix(o.Key, ".log") }))
		}
		if copies := copiesAfter(5); copies != 1 {
			t.Errorf("five attempts have left %d copies", copies)
		}
		must(t, k.t.writer.Commit(t.Context(), *k.t.writer.Manifest))
		if copies := copiesAfter(2); copies != 2 {
			t.Errorf("there are %d copies, want a new one after the commit has given up the first", copies)
		}
		_, err = k.upload(t.Context())
		must(t, err)
		must(t, k.t.folder.CheckObjects(t.Context(), k.t.writer.Manifest.Segments[0]))
	})
}

func TestAnotherContentGetsAnotherKey(t *testing.T) {
	var a attempts
	w := &remote.Writer{Head: remote.Head{Manifest: &remote.Manifest{}}}
	for i, c := range []content{
		contentOf(&storage.Export{}, 0), contentOf(&storage.Export{}, 1), contentOf(&storage.Export{Producers: []byte{1}}, 0),
		contentOf(&storage.Export{Aborted: make([]producer.AbortedTxn, 1)}, 0),
	} {
		if fresh := w.NextUpload(); a.idFor(w, c, fresh) != fresh {
			t.Errorf("content %d has got an earlier ID", i)
		}
	}
}
