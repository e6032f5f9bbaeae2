package replay

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/storage"
)

func TestDamageBelowAnUnusableCheckpointFailsOnlyOneStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		p := &paced{world: newWorld(t)}
		stop := p.run(t, SnapshotPace{Bytes: 19_000})
		for p.log.Size() < 20_000 {
			p.record(t)
		}
		stop()
		ids, err := snapshot.Checkpoints(p.fs, metadataDir)
		must(err)
		for _, name := range []string{ids[0].FileName(), "00000000000000000000.log"} {
			file, err := p.fs.OpenWrite(metadataDir + "/" + name)
			must(err)
			_, err = file.WriteAt([]byte("changed"), 130)
			must(errors.Join(err, file.Close()))
		}
		start := func() error {
			p.fs = p.fs.Kill()
			log, err := storage.OpenLog(p.fs, metadataDir, storage.LogOptions{Config: p.log.Config(), RecoveryPoint: ids[0].Offset, Resume: true})
			must(err)
			r, err := New(Config{Log: log, FS: p.fs, Dir: metadataDir, Observer: true}, zerolog.Nop())
			must(err)
			return r.Advance(log.LEO())
		}
		if start() == nil {
			t.Fatal("the first start has not resumed, or has replayed damaged records")
		}
		must(start())
	})
}

func TestRetriedSnapshotTakesAResumePointOnlyForNewRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &paced{world: newWorld(t), fail: ErrBehind}
		p.run(t, SnapshotPace{Bytes: 1})
		p.record(t)
		before := p.fs.Ops()
		time.Sleep(3 * snapshotRetry)
		if changes := p.fs.Ops() - before; changes > 0 {
			t.Errorf("the retries made %d changes to the files", changes)
		}
		p.record(t)
		time.Sleep(2 * snapshotRetry)
		if p.log.FlushedTo() != p.log.LEO() {
			t.Error("the new record got no resume point")
		}
	})
}
