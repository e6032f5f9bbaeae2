package storage

import (
	"bytes"
	"errors"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/vfs"
)

func tieredOptions() LogOptions {
	opts := smallOptions()
	opts.Config.Tiered = true
	return opts
}

// tieredLog has the closed segments 0, 10 and 20, in the epochs 0, 1 and 2. A transaction of
// producer 7 begins at offset 10, and is aborted at 20.
func tieredLog(t *testing.T, fsys vfs.FS) *Log {
	l := openTest(t, fsys, "/t-0", tieredOptions())
	appendTest(t, l, records(t, 10, 10), 0)
	check(t, l.Roll())
	_, err := l.AppendAsLeader(produced{records: 10, producer: producerOf(7), txn: true}.build(t), 1, AppendOptions{Verified: true})
	check(t, errors.Join(err, l.Roll()))
	_, err = l.AppendAsLeader(marker(t, 7, 0, 0, true), 2, AppendOptions{Coordinator: true})
	appendTest(t, l, records(t, 9, 10), 2)
	check(t, errors.Join(err, l.Roll(), l.Flush(30)))
	return l
}

func expectOffsets(t *testing.T, l *Log, start, local, end int64) {
	t.Helper()
	if got, want := [3]int64{l.LogStartOffset(), l.LocalLogStartOffset(), l.LEO()}, [3]int64{start, local, end}; got != want {
		t.Fatalf("the log start, local start and end offsets are %v, want %v", got, want)
	}
}

func TestOffloadNeedsTheSameHistory(t *testing.T) {
	l := tieredLog(t, vfs.NewMem())
	check(t, l.Offload(20, 2))
	expectOffsets(t, l, 0, 0, 30)
	check(t, l.Offload(25, 2))
	expectOffsets(t, l, 0, 20, 30)
	lost := smallConfig()
	lost.KeepRemote = true
	l.SetConfig(lost)
	_, err := l.Retain(30)
	check(t, err)
	if expectOffsets(t, l, 0, 20, 30); !l.HasOffloaded() {
		t.Error("retention has removed the mark of a log that begins in remote storage")
	}
	l.SetConfig(smallConfig())
	check(t, l.Offload(30, 2))
	expectOffsets(t, l, 20, 20, 30)
}

func TestTieredLogNeverRaisesItsStartByAccident(t *testing.T) {
	fsys := vfs.NewMem()
	l := tieredLog(t, fsys)
	history := l.Epochs()
	check(t, errors.Join(l.Offload(20, 1), l.Close()))

	l = openTest(t, fsys, "/t-0", smallOptions()) // as with stale metadata
	expectOffsets(t, l, 0, 20, 30)
	check(t, errors.Join(l.Close(), fsys.Remove("/t-0/"+sidefile.Tiered.Name), fsys.Remove("/t-0/"+checkpoint.EpochsFile)))
	l = openTest(t, fsys, "/t-0", tieredOptions())
	expectOffsets(t, l, 0, 20, 30)
	if l.RestoreEpochs(history); !slices.Equal(l.Epochs(), history) {
		t.Errorf("the epochs are %v, want %v", l.Epochs(), history)
	}
	check(t, l.TruncateTo(10))
	expectOffsets(t, l, 0, 0, 0)
}

func TestOldLocalRecordsDoNotExpireNewerRemoteOnes(t *testing.T) {
	l := tieredLog(t, vfs.NewMem())
	check(t, l.Offload(30, 2))
	appendTest(t, l, produced{timestamp: 1}.build(t), 2)
	_, err := l.Retain(31)
	check(t, err)
	expectOffsets(t, l, 0, 30, 31)
}

func TestPowerCutDuringAnOffloadOrARestart(t *testing.T) {
	source := tieredLog(t, vfs.NewMem())
	check(t, source.Offload(20, 1))
	prefix, err := source.RemotePrefix()
	check(t, err)
	for name, change := range map[string]func(*Log) error{
		"offload": func(l *Log) error { return l.Offload(20, 1) },
		"restart": func(l *Log) error { return errors.Join(l.TruncateTo(10), l.RestartAfter(prefix)) },
	} {
		for step, done := 1, false; !done; step++ {
			fsys := vfs.NewMem()
			l := tieredLog(t, fsys)
			fsys.CutPowerAt(fsys.Ops() + step)
			done = change(l) == nil
			l = openTest(t, fsys.Crash(rand.New(rand.NewPCG(1, uint64(step)))), "/t-0", tieredOptions())
			local := l.LocalLogStartOffset()
			if l.LogStartOffset() != 0 || done && local != 20 || name == "offload" && len(values(t, l, local)) != int(30-local) ||
				local > 0 && (!l.HasOffloaded() || l.EpochFor(5) != 0 || l.HasOpenTransaction(7) != (l.LEO() == 20)) {
				t.Fatalf("%s, step %d: offsets %d, %d and %d, epochs %v", name, step, l.LogStartOffset(), local, l.LEO(), l.Epochs())
			}
		}
	}
}

func TestExportedBatchesReadLikeTheLog(t *testing.T) {
	l := tieredLog(t, vfs.NewMem())
	e, err := l.Export(3, 30)
	check(t, err)
	defer e.Release()
	data, err := io.ReadAll(io.NewSectionReader(e, 0, e.Bytes))
	check(t, errors.Join(err, e.Verify()))
	for offset := e.Base; offset < e.End; offset++ {
		var readTo int64
		blocks := &Blocks{Data: [][]byte{data[:70], data[70:]}, End: e.End, Aborted: e.Aborted, Done: func(next int64) { readTo = next }}
		remote, aborted, err := blocks.Read(offset, 1, math.MaxInt64, true)
		check(t, err)
		local, err := l.Read(offset, 1, math.MaxInt64, true)
		check(t, err)
		got, err1 := remote.Bytes()
		want, err2 := local.Bytes()
		wantAborted, err3 := l.AbortedTransactions(offset, local.NextOffset())
		check(t, errors.Join(err1, err2, err3))
		if remote.Release(); !bytes.Equal(got, want) || !slices.Equal(aborted, wantAborted) || readTo != local.NextOffset() {
			t.Errorf("offset %d: %d bytes up to %d with %v, want %d up to %d with %v", offset, len(got), readTo, aborted, len(want), local.NextOffset(), wantAborted)
		}
		local.Release()
	}
}

func TestExportFindsDamage(t *testing.T) {
	fsys := vfs.NewMem()
	l := tieredLog(t, fsys)
	f, err := fsys.OpenWrite(l.file(0, segment.LogSuffix))
	check(t, err)
	_, err = f.WriteAt([]byte{0xff}, 100)
	check(t, errors.Join(err, f.Close()))
	e, err := l.Export(0, 10)
	check(t, err)
	defer e.Release()
	if err := e.Verify(); !errors.Is(err, protocol.ErrCorruptMessage) {
		t.Errorf("got %v, want a corrupt message", err)
	}
}

func TestExportRefusesABatchWhoseLeaderEpochHasChanged(t *testing.T) {
	const lowByteOfTheEpoch = 15 // No CRC covers it.
	r := fullReplica(t)
	r.flip(3, lowByteOfTheEpoch, 1)
	e, err := r.Export(0, 10)
	check(t, err)
	defer e.Release()
	expectError(t, "the verification", e.Verify(), protocol.ErrKafkaStorageError)
}

func TestRevokedBlocksCannotBeRead(t *testing.T) {
	released := 0
	blocks := &Blocks{Data: [][]byte{records(t, 10, 10)}, End: 10, Done: func(int64) { released++ }}
	s, _, err := blocks.Read(0, 1, 10, true)
	check(t, err)
	blocks.Revoke()
	_, err = s.Bytes()
	if s.Release(); !errors.Is(err, errRevoked) || released != 1 {
		t.Errorf("got %v, and %d releases", err, released)
	}
}
