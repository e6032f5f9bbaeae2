package replay

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/storage/vfs"
)

// runWorkload applies entries and takes two snapshots. Raft's own store is not simulated, so
// committed entries stay committed. It returns the index of the last completed snapshot.
func (w *world) runWorkload() (snapshotIndex uint64, err error) {
	for _, line := range [][]string{
		{"leader 1"},
		{"feature metadata.version 33", "broker 1 1"},
		{"topic orders 1", "partition 1 0 replicas=1 leader=1"},
		nil,
		{"begin", "topic more 2"},
		{"partition 2 0 replicas=1 leader=1", "end"},
		{"change 1 0 leader=1"},
		nil,
		{"config orders retention.ms=1"},
		{"remove 2"},
	} {
		if line == nil {
			index := uint64(len(w.entries))
			if err := w.takeSnapshot(index); err != nil {
				return snapshotIndex, err
			}
			snapshotIndex = index
			continue
		}
		e := w.entry(line, w.term)
		if _, err := w.r.Apply(w.entries[e.Index-1:]); err != nil {
			return snapshotIndex, err
		}
	}
	return snapshotIndex, nil
}

// The power is cut at every disk operation of the workload. The node then restarts without help,
// gets the missing entries from Raft, and ends with the same log and image as a node that never
// crashed.
func TestPowerCut(t *testing.T) {
	whole := newWorld(t)
	before := whole.fs.Ops()
	if _, err := whole.runWorkload(); err != nil {
		t.Fatal(err)
	}
	changes := whole.fs.Ops() - before
	wantLog, wantDigest := whole.printLog(), whole.r.Image().Digest()
	rng := rand.New(rand.NewPCG(7, 7))
	for at := 1; at <= changes+1; at++ {
		w := newWorld(t)
		w.fs.CutPowerAt(before + at)
		counted, err := w.runWorkload()
		if (err == nil) != (at > changes) {
			t.Fatalf("change %d of %d: error %v", at, changes, err)
		}
		disk := w.fs
		for name, after := range map[string]*vfs.Mem{
			"strict": disk.Crash(nil), "lucky": disk.Crash(rng), "lucky again": disk.Crash(rng), "killed": disk.Kill(),
		} {
			again := &world{t: t, fs: after, term: 1, entries: whole.entries}
			if err := again.recover(counted); err != nil {
				t.Errorf("change %d of %d, %s: %v", at, changes, name, err)
				continue
			}
			if got := again.printLog(); got != wantLog {
				t.Errorf("change %d of %d, %s: log\n%s\nwant\n%s", at, changes, name, got, wantLog)
			}
			if again.r.Image().Digest() != wantDigest {
				t.Errorf("change %d of %d, %s: image\n%s", at, changes, name, printImage(again.r.Image()))
			}
		}
	}
}

func TestLogIsSyncedBeforeASnapshotIsFetched(t *testing.T) {
	w := newWorld(t)
	w.commit("topic a 1", "topic b 2")
	if err := w.restart(true).CheckSnapshot(snapshot.ID{Offset: 10, Epoch: 1}); err != nil {
		t.Fatal(err)
	}
	w.fs = w.fs.Crash(nil)
	if err := w.open(); err != nil || w.log.LEO() != 2 {
		t.Errorf("after a power cut, the log ends at %d, %v", w.log.LEO(), err)
	}
}

func TestChangeOfTheVotersSurvivesAPowerCut(t *testing.T) {
	w := newWorld(t)
	w.commit("voters 1", "topic a 1", "voters 1,2", "topic b 2")
	w.fs = w.fs.Crash(nil)
	if err := w.open(); err != nil || w.log.LEO() != 3 || len(w.r.Quorum().Voters.Voters) != 2 {
		t.Errorf("after a power cut, the log ends at %d with %+v, %v", w.log.LEO(), w.r.Quorum().Voters, err)
	}
}

// recover restarts on the crashed disk, and repeats Raft's entries since its snapshot.
func (w *world) recover(counted uint64) error {
	if err := w.open(); err != nil {
		return err
	}
	index, err := w.restartRaft()
	if err != nil {
		return err
	}
	if index < counted {
		return errors.New("a snapshot that counted is gone")
	}
	for i := index; i < uint64(len(w.entries)); i += 2 { // as Raft batches them
		if _, err := w.r.Apply(w.entries[i:min(i+2, uint64(len(w.entries)))]); err != nil {
			return err
		}
	}
	if _, err := w.r.Snapshot(); err != nil {
		return err
	}
	return nil
}
