package replica

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/vfs"
)

// stoppedMove is a broker that stops during a move. Its future replica has the segments 0, 6 and 12, with two batches each.
type stoppedMove struct {
	*moving
	futurePath string
	want       []byte
}

// copyThreeSegments returns a move whose future replica has caught up. The log's segments begin at the same offsets.
func copyThreeSegments(t *testing.T) *stoppedMove {
	w := startMove(t)
	future, _ := w.store.Future(movingTP)
	for range 2 {
		w.steps()
		w.check(future.Roll())
		w.check(w.p.log.local().Roll())
		w.append(3)
		w.append(3)
		w.manager.mover.steps.Add(w.p)
	}
	w.steps()
	return &stoppedMove{w, future.Path(), w.records(w.p.log)}
}

func stopDuringMove(t *testing.T) *stoppedMove {
	w := copyThreeSegments(t)
	w.shutDown(1)
	return w
}

func (w *stoppedMove) restart() {
	before := w.image
	w.openTwoDirs(w.p.Config().Log)
	w.connectController()
	w.image = metadata.Empty()
	w.apply(slices.Collect(before.Records())...)
	w.p, _ = w.manager.Partition(protocol.UUID{1}, 0)
}

func (w *stoppedMove) segmentFile(base int64, suffix string) string {
	return fmt.Sprintf("%s/%020d%s", w.futurePath, base, suffix)
}

// edit replaces the content of one of the future replica's segments.
func (w *stoppedMove) edit(base int64, change func([]byte) []byte) {
	file, err := w.fs.OpenWrite(w.segmentFile(base, ".log"))
	w.check(err)
	defer file.Close()
	size, err := file.Size()
	w.check(err)
	data := make([]byte, size)
	_, err = file.ReadAt(data, 0)
	w.check(err)
	data = change(data)
	_, err = file.WriteAt(data, 0)
	w.check(err)
	w.check(file.Truncate(int64(len(data))))
}

func (w *stoppedMove) remove(base int64, suffixes ...string) {
	for _, suffix := range suffixes {
		w.check(w.fs.Remove(w.segmentFile(base, suffix)))
	}
}

// finishWhole checks that the move ends, and that the new log has every batch.
func (w *stoppedMove) finishWhole() {
	const maxSteps = 100
	for range 2 {
		for i := 0; w.step(); i++ {
			if i == maxSteps {
				w.t.Fatal("the move does not end")
			}
		}
		w.report()
	}
	wantEqual(w.t, "the directory", w.dir(), "/data9")
	wantEqual(w.t, "the damaged ranges", len(w.p.log.local().Damage()), 0)
	wantEqual(w.t, "the records", string(w.records(w.p.log)), string(w.want))
}

func TestResumedMoveCopiesAgainWhatItsFutureReplicaHasLost(t *testing.T) {
	edit := func(change func([]byte) []byte) func(*stoppedMove, int64) {
		return func(w *stoppedMove, base int64) { w.edit(base, change) }
	}
	flip := func(position int) func(*stoppedMove, int64) {
		return edit(func(data []byte) []byte { data[position] ^= 1; return data })
	}
	for name, spoil := range map[string]func(w *stoppedMove, base int64){
		"changed record":      flip(70),
		"changed base offset": flip(7),
		"changed length":      flip(11),
		"cut inside a batch":  edit(func(data []byte) []byte { return data[:len(data)-5] }),
		"emptied":             edit(func([]byte) []byte { return nil }),
		"zeros at the end":    edit(func(data []byte) []byte { return append(data, make([]byte, 100)...) }),
		"removed log file":    func(w *stoppedMove, base int64) { w.remove(base, ".log") },
		"removed segment":     func(w *stoppedMove, base int64) { w.remove(base, ".log", ".index", ".timeindex") },
	} {
		for _, base := range []int64{0, 6, 12} {
			t.Run(fmt.Sprint(name, "/segment ", base), func(t *testing.T) {
				w := stopDuringMove(t)
				spoil(w, base)
				w.restart()
				w.finishWhole()
			})
		}
	}
}

// After a kill, recovery takes the raised offset for a gap, and the batch then overlaps the log's next batch.
func TestResumedMoveCopiesAgainALastBatchWhoseBaseOffsetHasRisen(t *testing.T) {
	w := copyThreeSegments(t)
	w.append(3)
	w.append(3)
	w.want = w.records(w.p.log)
	w.fs = w.fs.(*vfs.Mem).Kill()
	w.edit(12, func(data []byte) []byte {
		last := batch.Batch(data[batch.Batch(data).Size():])
		last.SetBaseOffset(last.BaseOffset() + 1)
		return data
	})
	w.restart()
	w.finishWhole()
}

func TestResumedMoveVerifiesTheSegmentsThatItsLogHasOffloaded(t *testing.T) {
	const offloadedTo = 12
	w := copyThreeSegments(t)
	config := *w.p.Config()
	config.Log.Tiered = true
	w.p.setConfig(&config)
	w.manager.cfg.Store.Configure(movingTP, &config)
	w.check(w.p.log.local().Offload(offloadedTo, 0))
	w.shutDown(1)
	w.remove(6, ".log", ".index", ".timeindex")
	w.restart()

	moved := w.finishMove()
	wantEqual(t, "the log start offset", moved.LogStartOffset(), 0)
	wantEqual(t, "the local log start offset", moved.LocalLogStartOffset(), offloadedTo)
}

func TestResumedMoveKeepsAnIntactFutureReplica(t *testing.T) {
	w := stopDuringMove(t)
	w.restart()
	w.fs.(*vfs.Mem).SetHook(func(op vfs.Op) error {
		if op.Kind == "write" && strings.HasSuffix(op.Path, ".log") {
			t.Errorf("%s is written again", op.Path)
		}
		return nil
	})
	w.finishWhole()
}
