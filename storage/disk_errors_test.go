package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/rs/zerolog"
	"golang.org/x/time/rate"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/internal/cleaner"
	"github.com/klamm/klamm/storage/vfs"
)

// faultyRun is one run of a script's command on a copy of a stopped replica.
type faultyRun struct {
	*testReplica
	fs      *faultyFS
	healthy *testReplica
	logged  messageList
}

// A messageList gets the level and the message of each line of a store's log.
type messageList struct {
	mu    sync.Mutex
	lines []string
}

func (m *messageList) Run(_ *zerolog.Event, level zerolog.Level, message string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lines = append(m.lines, fmt.Sprintf("%s: %s\n", level, message))
}

var errNotOpened = errors.New("the store has started without the log")

// useMem wraps the replica's file system for a process that has yet to start.
func (r *faultyRun) useMem(f fault) {
	wrapper := &faultyFS{Mem: r.mem, fault: f}
	r.mem.SetHook(func(op vfs.Op) error { return wrapper.call(op.Kind, op.Path) })
	r.fs, r.store, r.Log = wrapper, nil, nil
}

func (r *faultyRun) start() error {
	d, err := OpenDir(r.fs, "/d", now())
	if err != nil {
		return err
	}
	dirs := []*Dir{d}
	if _, err := r.mem.Stat("/e"); err == nil {
		dirs = append(dirs, openDirs(r.t, r.fs, "/e")...)
	}
	log := zerolog.New(io.Discard).Level(zerolog.InfoLevel).Hook(&r.logged)
	if r.store, err = OpenStore(context.Background(), r.fs, dirs, r.cfg, log); err != nil {
		return err
	}
	if r.Log, _ = r.store.Get(tp("t", 0)); r.Log == nil {
		return errNotOpened
	}
	return nil
}

func (r *faultyRun) appendUpTo(l *Log, end int64) (err error) {
	for err == nil && l.LEO() < end {
		_, err = l.AppendAsFollower(replicaBatch(r.t, int(l.LEO())))
	}
	return err
}

// do runs one operation. Its number is usually an offset.
func (r *faultyRun) do(operation string, n int64) (err error) {
	self := tp("t", 0)
	switch operation {
	case "start":
		err = r.start()
	case "kill":
		r.mem = r.mem.Kill()
		r.useMem(r.fs.fault)
	case "trust": // Only a store that does not verify its reads uses resume points.
		r.cfg.VerifyReads = VerifyNone
	case "resume-point":
		err = resume(r.store, r.Log, r.LEO())
	case "retain": // bytes
		r.setRetention(-1, n)
		_, err = r.Retain(r.LEO())
	case "expire":
		r.setRetention(1, -1)
		r.store.SetAgeClock(func() time.Time { return testNow.Add(time.Hour) })
		_, err = r.Retain(n)
	case "lead":
		err = r.StartControl().Lead(&countingLeader{})
	case "confirm-start":
		r.StartControl().Follow()
		err = r.StartControl().Confirm(n)
	case "discard":
		_, err = r.store.RepairOrDiscard(r.t.Context(), r.Log, nil, r.Damage())
	case "aborted":
		if _, err = r.AbortedTransactions(0, n); err == nil {
			err = r.CheckTransactions()
		}
	case "outline":
		var s *Slice
		if s, _, err = r.ReadOutline(OutlineRequest{From: n, To: 99, MaxBytes: 1 << 20, ReadCommitted: true}, r.LEO()); err == nil {
			s.Release()
		}
	case "segment-time":
		_, err = r.SegmentTime(n)
	case "check":
		_, err = Check(r.t.Context(), r.fs, "/d", CheckOptions{
			Repair: true,
			Topic:  func(protocol.TopicPartition) (protocol.UUID, LogConfig) { return protocol.UUID{1}, smallConfig() },
		})
	case "compact":
		cfg := r.Config()
		cfg.SegmentBytes, cfg.Compaction = int32(n), CompactionConfig{Enabled: true}
		r.SetConfig(cfg)
		resources := cleaner.Resources{MapBytes: 1 << 12, LoadFactor: 0.5, Limiter: rate.NewLimiter(rate.Inf, cleanerBurst)}
		if _, _, err = r.clean(r.t.Context(), r.LEO, resources); err == nil {
			err = r.store.checkpointCleaner(r.owner)
		}
	case "ballast": // bytes of the volume
		r.mem.SetVolume(n)
		err = NewBallast(r.fs, "/d", zerolog.Nop()).keep()
	case "release-ballast":
		r.mem.SetVolume(n)
		err = NewBallast(r.fs, "/d", zerolog.Nop()).Release()
	case "drop-copy":
		err = r.store.DropFuture(self)
	case "append":
		err = r.appendUpTo(r.Log, n)
	case "retry":
		_, err = r.AppendAsLeader(replicaBatch(r.t, int(n)), 9, AppendOptions{})
	case "flush":
		err = r.Flush(math.MaxInt64)
	case "truncate":
		err = r.TruncateTo(n)
	case "truncate-under-reader":
		var s *Slice
		if s, err = r.Read(n, 1<<20, r.LEO(), true); err == nil {
			err = r.TruncateTo(n)
			s.Release()
		}
	case "sync-volume": // A shutdown then syncs the volume, as it does with many logs.
		r.store.volumeSyncLogs = 1
	case "restart-at":
		err = r.TruncateFullyAndStartAt(n)
	case "delete-records":
		if err = r.AdvanceLogStart(n); err == nil {
			_, err = r.DeleteSegmentsBelowStart()
		}
	case "read":
		_, err = r.Fetch(r.t.Context(), n)
	case "find-time":
		_, _, err = r.OffsetForTimestamp(testNow.UnixMilli() + n)
	case "find-max-time":
		_, _, err = r.OffsetOfMaxTimestamp()
	case "scrub":
		r.scrub()
	case "repair":
		err = r.repair(r.healthy)
	case "keep":
		err = r.store.KeepRecords(self, r.Log, Loss{From: n, To: r.LEO()})
	case "tier":
		cfg := r.Config()
		cfg.Tiered = true
		r.SetConfig(cfg)
	case "offload":
		err = r.Offload(n, r.EpochFor(n-1))
	case "restart-after":
		prefix := RemotePrefix{End: n, Epochs: r.healthy.Epochs()}
		prefix.Producers, err = r.healthy.ProducerSnapshot(n)
		err = errors.Join(err, r.RestartAfter(prefix))
	case "export":
		var e *Export
		if e, err = r.Export(0, n); err == nil {
			e.Release()
		}
	case "mark-incomplete":
		err = r.MarkIncomplete()
	case "mark-complete":
		err = r.MarkComplete()
	case "checkpoint":
		err = errors.Join(r.store.checkpointRecoveryPoints(r.owner), r.store.checkpointLogStarts(r.owner))
	case "create":
		_, err = r.store.Create(tp("t", int32(n)), protocol.UUID{1}, nil)
	case "delete":
		if err = r.store.Delete(self); err == nil {
			r.store.cfg.Now = func() time.Time { return testNow.Add(time.Hour) }
			r.store.removeDeleted()
		}
	case "set-aside":
		err = r.store.SetAside(self)
	case "restore-stray":
		var strays []Stray
		if strays, err = Strays(r.fs, "/d"); err == nil {
			err = r.store.RestoreStray(self, strays[0])
		}
	case "copy":
		var future *Log
		if future, err = r.store.CreateFuture(self, r.store.dirs[1]); err == nil {
			err = r.appendUpTo(future, n)
		}
	case "replace":
		future, _ := r.store.Future(self)
		err = r.store.Replace(self, future, func(replace func() error) error { return replace() })
	case "close":
		err = r.store.Close(2, maps.All(map[protocol.TopicPartition]int64{self: r.LEO()}))
	default:
		r.t.Fatalf("unknown operation %s", operation)
	}
	return err
}

// outcome says how far an error has spread.
func (r *faultyRun) outcome(err error) string {
	var parts []string
	if err != nil {
		parts = append(parts, "fails")
	}
	switch {
	case r.store != nil && r.store.offline() != nil:
		parts = append(parts, "directory offline")
	case r.Log != nil && len(r.Damage()) > 0:
		parts = append(parts, "damaged")
	}
	if len(parts) == 0 {
		return "succeeds"
	}
	return strings.Join(parts, ", ")
}

// describe returns what the last operation has logged, and the state of the replica.
func (r *faultyRun) describe() string {
	text := strings.Join(r.logged.lines, "")
	if r.store == nil {
		return text
	}
	strays, _ := r.store.Strays()
	text += fmt.Sprintf("%d futures, %d strays", len(r.store.Futures()), len(strays))
	l, ok := r.store.Get(tp("t", 0))
	if !ok {
		return text + ", no log"
	}
	text += fmt.Sprintf("; start %d, local start %d, flushed to %d, end %d, %d segments, epochs %v",
		l.LogStartOffset(), l.LocalLogStartOffset(), l.FlushedTo(), l.LEO(), l.SegmentCount(), l.Epochs())
	if damage := l.Damage(); len(damage) > 0 || l.Incomplete() {
		text += fmt.Sprintf("\ndamage %v, incomplete %t, awaits segments %t", damage, l.Incomplete(), l.AwaitsSegments())
	}
	if recovery := l.Recovery(); recovery.Cut {
		text += fmt.Sprintf("\nrecovery %+v", recovery)
	}
	return text
}

// runWithFault runs the operations on a copy of a file system. Only the calls of the last one are listed, and may fail.
func runWithFault(base, healthy *testReplica, operations []datadriven.CmdArg, f fault) (*faultyRun, string) {
	r := &faultyRun{testReplica: &testReplica{t: base.t, mem: base.mem.Kill(), cfg: base.cfg}, healthy: healthy}
	r.useMem(f)
	var err error
	for i, operation := range operations {
		if !errors.Is(err, errNotOpened) { // Such a log can still be deleted.
			check(r.t, err)
		}
		var n int64
		if len(operation.Vals) > 0 {
			operation.Scan(r.t, 0, &n)
		}
		r.logged.lines = nil
		r.fs.arm(i == len(operations)-1)
		err = r.do(operation.Key, n)
	}
	r.fs.arm(false)
	return r, r.outcome(err)
}

// expectKept checks that the next process can read a range of offsets, and that this one closes all its files.
func (r *faultyRun) expectKept(fault string, from, to int64) {
	next := &testReplica{t: r.t, cfg: r.cfg}
	if next.open(r.mem.Kill()); next.Log == nil && from < to {
		r.t.Fatalf("after the fault at %s, the next start lacks the log", fault)
	}
	for offset := from; offset < to; offset += 3 {
		data, err := next.Fetch(r.t.Context(), offset)
		if want, _ := r.healthy.Fetch(r.t.Context(), offset); len(data) == 0 || !bytes.HasPrefix(want, data) && !bytes.HasPrefix(data, want) {
			r.t.Fatalf("after the fault at %s, offset %d is lost: %v", fault, offset, err)
		}
	}
	if r.store != nil {
		_ = r.store.Close(2, nil) // It repeats the error of an offline directory.
		if r.fs.open > 0 {
			r.t.Errorf("after the fault at %s, %d files stay open", fault, r.fs.open)
		}
	}
}

// shortages are the errors with which a healthy disk can refuse each kind of call.
var shortages = map[string]error{
	"create": syscall.ENOSPC, "write": syscall.ENOSPC, "mkdir": syscall.ENOSPC, "rename": syscall.ENOSPC,
	"open": syscall.EMFILE, "list": syscall.EMFILE,
}

// transactionalReplica is like fullReplica, but its batches belong to transactions.
func transactionalReplica(t *testing.T) *testReplica {
	r := emptyReplica(t)
	r.writeTransactions(rand.New(rand.NewPCG(1, 1)), false)
	check(t, errors.Join(r.Flush(replicaEnd), r.store.checkpointRecoveryPoints(r.owner)))
	return r
}

// keyedReplica is like fullReplica, but the keys of the offsets 5 to 9 return at 15 to 19.
func keyedReplica(t *testing.T) *testReplica {
	r := emptyReplica(t)
	for i := range replicaEnd {
		if i%10 == 0 {
			check(t, r.Roll())
		}
		key := i
		if 15 <= i && i < 20 {
			key -= 10
		}
		b := batch.NewBuilder(batch.Options{})
		b.Append(batch.Record{Key: fmt.Append(nil, key), Value: []byte("v"), Timestamp: testNow.UnixMilli()})
		built, err := b.Build()
		check(t, err)
		appendTest(t, r.Log, built, 2)
	}
	check(t, errors.Join(r.Flush(replicaEnd), r.store.checkpointRecoveryPoints(r.owner)))
	return r
}

// TestEachDiskErrorIsReportedAndLosesNothing runs the scripts in testdata/disk_errors. A command is
//
//	clean|killed keeps=(FROM, TO) [second-dir|transactions|keys] OPERATION[=N]...
//
// It stops fullReplica in that way, changes its files as in TestCheckExplainsEachFinding, and runs the
// operations once for each call that the last one makes. That call fails. The output has the changes in their
// order, and then the reads, each with the outcome of EIO, and with that of a lack of space or of descriptors if
// that differs. The offsets in keeps must survive every failure.
func TestEachDiskErrorIsReportedAndLosesNothing(t *testing.T) {
	t.Parallel()
	datadriven.Walk(t, "testdata/disk_errors", func(t *testing.T, path string) { datadriven.RunTest(t, path, runWithEachFault) })
}

func runWithEachFault(t *testing.T, d *datadriven.TestData) string {
	base, healthy, operations := fullReplica(t), fullReplica(t), d.CmdArgs[1:]
	if d.HasArg("transactions") {
		base, healthy, operations = transactionalReplica(t), transactionalReplica(t), operations[1:]
	}
	if d.HasArg("keys") {
		base, healthy, operations = keyedReplica(t), keyedReplica(t), operations[1:]
	}
	if d.Cmd == "clean" {
		closeStore(t, base.store, 1)
	}
	if d.HasArg("second-dir") {
		check(t, Format(base.mem, "/e", MetaProperties{ClusterID: "c", NodeID: 1, DirectoryID: protocol.UUID{2}}, now()))
		operations = operations[1:]
	}
	for line := range strings.Lines(d.Input) {
		base.changeFile(strings.Fields(line))
	}
	var from, to int64
	d.ScanArgs(t, "keeps", &from, &to)

	faultless, outcome := runWithFault(base, healthy, operations, fault{})
	outcome += "\n" + faultless.describe()
	faultless.expectKept("no call", from, to)
	outcomes := make([]string, len(faultless.fs.calls))
	seen := map[string]int{}
	for i, call := range faultless.fs.calls {
		earlier := seen[call]
		seen[call]++
		outcomeOf := func(err error) string {
			r, outcome := runWithFault(base, healthy, operations, fault{call, earlier, err})
			r.expectKept(call, from, to)
			return outcome
		}
		outcomes[i] = outcomeOf(syscall.EIO)
		kind, _, _ := strings.Cut(call, " ")
		if shortage, ok := shortages[kind]; ok {
			if other := outcomeOf(shortage); other != outcomes[i] {
				outcomes[i] += " (in a shortage: " + other + ")"
			}
		}
	}
	return describeFaults(faultless.fs.calls, outcomes) + "without a fault: " + outcome
}

// describeFaults joins consecutive changes that have the same outcome, and all such reads.
func describeFaults(calls, outcomes []string) string {
	type run struct {
		outcome string
		calls   []string
	}
	var runs []run
	readsByOutcome := map[string][]string{}
	for i, call := range calls {
		call = strings.NewReplacer(strings.Repeat("0", 18), "", "/d/t-0/", "").Replace(call)
		if kind, _, _ := strings.Cut(call, " "); slices.Contains([]string{"open", "read", "stat", "list"}, kind) {
			readsByOutcome[outcomes[i]] = append(readsByOutcome[outcomes[i]], call)
			continue
		}
		if len(runs) == 0 || outcomes[i] != runs[len(runs)-1].outcome {
			runs = append(runs, run{outcome: outcomes[i]})
		}
		runs[len(runs)-1].calls = append(runs[len(runs)-1].calls, call)
	}
	for _, outcome := range slices.Sorted(maps.Keys(readsByOutcome)) {
		runs = append(runs, run{outcome, slices.Compact(slices.Sorted(slices.Values(readsByOutcome[outcome])))})
	}
	var out strings.Builder
	for _, r := range runs {
		fmt.Fprintf(&out, "%s:\n", r.outcome)
		for line := range slices.Chunk(r.calls, 4) {
			fmt.Fprintf(&out, "  %s\n", strings.Join(line, ", "))
		}
	}
	return out.String()
}
