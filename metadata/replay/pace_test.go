package replay

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/raftlog"
)

// paced runs RunSnapshots on a world, and records when snapshots are taken.
type paced struct {
	*world
	began time.Time

	mu    sync.Mutex // Take runs on the goroutine of RunSnapshots
	taken []time.Duration
	fail  error
	blind bool // Take finds nothing new
}

func runPaced(t *testing.T, pace SnapshotPace) *paced {
	p := &paced{world: newWorld(t), began: time.Now()}
	p.run(t, pace)
	return p
}

func (p *paced) run(t *testing.T, pace SnapshotPace) (stop func()) {
	pace.Take = func(context.Context) error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.fail != nil {
			return p.fail
		}
		if p.blind {
			return nil
		}
		p.taken = append(p.taken, time.Since(p.began))
		return p.takeSnapshot(uint64(len(p.entries)))
	}
	if pace.Trim == 0 {
		pace.Trim = time.Minute
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	r := p.r
	go func() { done <- r.RunSnapshots(ctx, pace) }()
	synctest.Wait()
	ended := false
	stop = func() {
		if ended {
			return
		}
		ended = true
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
	t.Cleanup(stop)
	return stop
}

// record applies one entry, of 98 bytes or so.
func (p *paced) record(t *testing.T) {
	t.Helper()
	id := len(p.entries) + 1
	if got := p.apply([]raftlog.Entry{p.entry([]string{fmt.Sprintf("topic t%d %d", id, id)}, p.term)}); got[:5] != "entry" {
		t.Fatal(got)
	}
	synctest.Wait()
}

func (p *paced) want(t *testing.T, taken ...time.Duration) {
	t.Helper()
	synctest.Wait() // a timer that is due now may still be running
	p.mu.Lock()
	defer p.mu.Unlock()
	if fmt.Sprint(p.taken) != fmt.Sprint(taken) {
		t.Errorf("snapshots were taken at %v, want %v", p.taken, taken)
	}
}

func TestSnapshotsByBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := runPaced(t, SnapshotPace{Bytes: 1000})
		for p.log.Size() < 1000 {
			p.want(t)
			time.Sleep(time.Second)
			p.record(t)
		}
		first := time.Since(p.began)
		p.want(t, first)
		for size := p.log.Size(); p.log.Size() < size+1000; {
			p.want(t, first)
			time.Sleep(time.Second)
			p.record(t)
		}
		p.want(t, first, time.Since(p.began))
		time.Sleep(24 * time.Hour)
		p.want(t, first, p.taken[1])
	})
}

// Age triggers a snapshot only if there are new records.
func TestSnapshotsByAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := runPaced(t, SnapshotPace{Bytes: 1 << 20, Age: time.Hour})
		time.Sleep(90 * time.Minute)
		p.want(t)
		p.record(t)
		p.want(t, 90*time.Minute)
		time.Sleep(time.Minute)
		p.record(t)
		time.Sleep(5 * time.Hour)
		p.want(t, 90*time.Minute, 150*time.Minute)
	})
}

func TestSnapshotIsTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &paced{world: newWorld(t), began: time.Now(), fail: ErrBehind}
		var tasks failure.Board
		p.run(t, SnapshotPace{Bytes: 1, Age: time.Hour, Tasks: &tasks})
		p.record(t)
		time.Sleep(snapshotTask.Patience + 2*time.Second)
		if len(tasks.Stalls()) != 1 {
			t.Error("the failure has not been reported")
		}
		p.mu.Lock()
		p.fail = nil
		p.mu.Unlock()
		p.record(t) // no immediate retry, or each record of an open transaction would trigger one
		p.want(t)
		time.Sleep(time.Minute)
		p.want(t, snapshotTask.Patience+snapshotRetry)
		if len(tasks.Stalls()) != 0 {
			t.Error("the success has not been reported")
		}
	})
}

// A record counts as soon as it is applied, which is before Raft records it as applied. A snapshot
// for which Raft finds nothing new is retried.
func TestSnapshotOfWhatRaftHasNotNoticed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &paced{world: newWorld(t), began: time.Now(), blind: true}
		p.run(t, SnapshotPace{Bytes: 1})
		p.record(t)
		time.Sleep(unnoticedBackoff / 2)
		p.mu.Lock()
		p.blind = false
		p.mu.Unlock()
		p.want(t)
		time.Sleep(time.Second)
		p.want(t, unnoticedBackoff)
	})
}

// After a restart, the age of the newest checkpoint and the bytes after it still count.
func TestSnapshotsAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &paced{world: newWorld(t), began: time.Now()}
		stop := p.run(t, SnapshotPace{Bytes: 1000})
		for range 5 {
			p.record(t)
		}
		if err := p.takeSnapshot(5); err != nil {
			t.Fatal(err)
		}
		for range 5 {
			p.record(t)
		}
		size := p.r.behind()
		stop()
		if err := p.log.Close(); err != nil {
			t.Fatal(err)
		}
		if err := p.open(); err != nil {
			t.Fatal(err)
		}
		if got := p.r.behind(); got == 0 || got != size {
			t.Errorf("%d bytes are behind after the restart, %d before", got, size)
		}
		// A follower that receives the snapshot has no uncovered bytes.
		follower := newWorld(t)
		follower.apply([]raftlog.Entry{follower.entry([]string{"topic t1 1"}, 1)})
		metas, err := p.store.List()
		if err != nil {
			t.Fatal(err)
		}
		if err := follower.restore(p.store, metas[0].ID); err != nil || follower.r.behind() != 0 {
			t.Errorf("%d bytes are behind a snapshot that was received, %v", follower.r.behind(), err)
		}
	})
}

// Retention deletes the segments below both checkpoints, and the node restarts from the rest.
func TestMetadataLogIsTrimmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := runPaced(t, SnapshotPace{Bytes: 1 << 30, Trim: time.Second})
		cfg := p.log.Config()
		cfg.SegmentBytes, cfg.RetentionBytes, cfg.RetentionMs = 500, 0, -1
		p.log.SetConfig(cfg)
		for range 20 {
			p.record(t)
		}
		time.Sleep(10 * time.Second)
		if start := p.log.LogStartOffset(); start != 0 {
			t.Fatalf("the log starts at %d without a checkpoint", start)
		}
		for range 2 {
			if err := p.takeSnapshot(uint64(len(p.entries))); err != nil {
				t.Fatal(err)
			}
			for range 20 {
				p.record(t)
			}
		}
		time.Sleep(10 * time.Second)
		synctest.Wait()
		ids, err := snapshot.Checkpoints(p.fs, metadataDir)
		if err != nil || len(ids) != 2 {
			t.Fatalf("checkpoints %v, %v", ids, err)
		}
		start := p.log.LogStartOffset()
		if start == 0 || start > ids[0].Offset {
			t.Errorf("the log starts at %d, the oldest checkpoint ends at %d", start, ids[0].Offset)
		}
		if start < ids[0].Offset-10 {
			t.Errorf("the log starts at %d, a segment holds less than 10 records and the oldest checkpoint ends at %d", start, ids[0].Offset)
		}
		want := p.r.Image().Digest()
		// The newest checkpoint is lost, but the older one and the log have everything.
		if err := errors.Join(p.log.Close(), p.fs.Remove(metadataDir+"/"+ids[1].FileName())); err != nil {
			t.Fatal(err)
		}
		if err := p.open(); err != nil {
			t.Fatal(err)
		}
		if got := p.r.Image().Digest(); got != want {
			t.Errorf("the image after the restart is another one: %v, want %v", got, want)
		}
	})
}

func TestSnapshotsKeepInProportionToTheState(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		bytes, behind, size int64
		want                bool
	}{
		{0, 19 * mib, 1 * mib, false},
		{0, 20 * mib, 1 * mib, true},
		{0, 99 * mib, 100 * mib, false},
		{0, 100 * mib, 100 * mib, true},
		{20 * mib, 20 * mib, 100 * mib, true},
	} {
		if got := (SnapshotPace{Bytes: c.bytes}).due(c.behind, c.size, 0); got != c.want {
			t.Errorf("%+v: due is %t", c, got)
		}
	}
}

// A replay can begin near the start of the log, while retention goes on and few checkpoints stay.
func TestCheckpointStaysNearTheLogStart(t *testing.T) {
	for _, c := range []struct{ retentionBytes, maxGap int64 }{{2000, 1}, {10_000, 40}} {
		for _, voter := range []bool{true, false} {
			synctest.Test(t, func(t *testing.T) {
				p := &paced{world: newWorld(t)}
				cfg := p.log.Config()
				cfg.SegmentBytes, cfg.RetentionBytes, cfg.RetentionMs = 500, c.retentionBytes, -1
				p.log.SetConfig(cfg)
				take := p.r.WriteSnapshot
				if voter {
					take = func(context.Context) error { return p.takeSnapshot(uint64(len(p.entries))) }
				}
				for range 110 {
					p.record(t)
					p.record(t)
					if err := take(t.Context()); err != nil {
						t.Fatal(err)
					}
					p.r.trim()
					ids, err := snapshot.Checkpoints(p.fs, metadataDir)
					if err != nil || len(ids) > 8 || p.log.Size() > c.retentionBytes+500 {
						t.Fatalf("%+v: the log has %d bytes and the checkpoints %v, error %v", c, p.log.Size(), ids, err)
					}
					start := p.log.LogStartOffset()
					near := func(id snapshot.ID) bool { return id.Offset >= start && id.Offset <= start+c.maxGap }
					if start > 0 && !slices.ContainsFunc(ids, near) {
						t.Fatalf("%+v: the log starts at %d, and the checkpoints are %v", c, start, ids)
					}
				}
			})
		}
	}
}
