package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/quota"
	"github.com/klamm/klamm/storage"
)

// moving is a node whose partition t1-0 is in the first of two directories.
type moving struct {
	*node
	assigner *fakeAssigner
	p        *Partition
	next     int
}

var movingTP = protocol.TopicPartition{Topic: "t1"}

func newMoving(t *testing.T) *moving {
	w := &moving{node: twoDirs(t), assigner: &fakeAssigner{}}
	w.connectController()
	w.apply(&record.FeatureLevel{Name: feature.MetadataVersion, Level: int16(feature.Latest)})
	w.apply(w.in(1, protocol.UUID{8})...)
	w.p, _ = w.manager.Partition(protocol.UUID{1}, 0)
	return w
}

func (w *moving) connectController() {
	w.manager.proposer.cfg.Controller = w.assigner
	w.manager.proposer.cfg.Epoch = func() protocol.BrokerEpoch { return 7 }
}

// batch returns a batch of n records.
func (w *moving) batch(n int) []byte {
	b := batch.NewBuilder(batch.Options{})
	for range n {
		w.next++
		b.Append(batch.Record{Timestamp: 1, Value: fmt.Appendf(nil, "value %d", w.next)})
	}
	built, err := b.Build()
	w.check(err)
	return bytes.Clone(built)
}

func (w *moving) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *moving) append(n int) {
	w.t.Helper()
	_, err := w.p.AppendAsLeader(w.batch(n), false, storage.AppendOptions{})
	w.check(err)
}

func (w *moving) moveTo(path string) error { return w.manager.MoveTo(movingTP, w.p, path) }

// step runs the next step of a move, and reports whether one was due.
func (w *moving) step() bool {
	steps := w.manager.mover.steps
	p, due := steps.Begin(1)
	if !due {
		return false
	}
	defer steps.End(p)
	if again, _ := w.manager.stepMove(p, new([]byte)); again {
		steps.Add(p)
	}
	return true
}

func (w *moving) steps() {
	for w.step() {
	}
}

// report sends the queued assignments to the controller, and returns the directory of t1-0 among
// them.
func (w *moving) report() protocol.UUID {
	reported := w.manager.assignments.take()
	if retry := w.manager.assign(w.t.Context(), reported); len(retry) > 0 {
		w.manager.assignments.requeue(retry)
	}
	return reported[partitionKey{protocol.UUID{1}, 0}]
}

// records reads all batches of a log.
func (w *moving) records(log Log) []byte {
	w.t.Helper()
	var out []byte
	for from := log.LogStartOffset(); from < log.LEO(); {
		s, err := log.Read(from, 1<<20, math.MaxInt64, true)
		w.check(err)
		data, err := s.Bytes()
		w.check(err)
		s.Release()
		if len(data) == 0 {
			break
		}
		out = append(out, data...)
		for len(data) > 0 {
			b, rest, err := batch.Next(data)
			w.check(err)
			from, data = b.NextOffset(), rest
		}
	}
	return out
}

func (w *moving) dir() string { return w.p.log.Dir().Path() }

// Once the controller has acknowledged the destination, the future replica replaces the log and has
// the records that were appended meanwhile. If the metadata shows the destination early, the broker
// does not contradict it.
func TestMove(t *testing.T) {
	w := newMoving(t)
	for range 20 {
		w.append(3)
	}
	w.check(w.moveTo("/data9"))
	w.steps()
	if w.dir() != "/data8" {
		t.Fatal("moved before the controller knows")
	}
	w.append(2)
	named := record.NewPartitionChange(protocol.UUID{1}, 0)
	named.Directories = []protocol.UUID{{9}}
	w.apply(named) // the metadata arrives before the response
	if dir := w.report(); dir != (protocol.UUID{9}) {
		t.Fatalf("the broker reported %v", dir)
	}
	want, end := w.records(w.p.log), w.p.log.LEO()
	w.steps()
	if w.dir() != "/data9" || w.p.log.LEO() != end || !bytes.Equal(w.records(w.p.log), want) {
		t.Fatalf("the log in %s has %d of %d bytes", w.dir(), len(w.records(w.p.log)), len(want))
	}
	if dir := w.report(); dir != protocol.ZeroUUID {
		t.Errorf("the broker reported %v after that", dir)
	}
	w.append(1)
	if hw, _ := w.p.HighWatermark(); hw != end+1 {
		t.Errorf("the high watermark is %d, appended up to %d", hw, end+1)
	}
	w.check(w.moveTo("/data8/"))
	w.steps()
	w.report()
	w.steps()
	if w.dir() != "/data8" || w.p.log.LEO() != end+1 {
		t.Errorf("back in %s with %d records", w.dir(), w.p.log.LEO())
	}
}

// A move to the current directory cancels a move. If the destination was reported, the broker
// reports the current directory again.
func TestMoveIsCancelled(t *testing.T) {
	for _, reported := range []bool{false, true} {
		w := newMoving(t)
		w.append(3)
		w.check(w.moveTo("/data9"))
		if reported {
			w.steps()
			w.report()
		}
		w.check(w.moveTo("/data8"))
		w.steps()
		if _, ok := w.store.Future(movingTP); ok || w.dir() != "/data8" {
			t.Errorf("reported %t: the future replica remains, or the log is in %s", reported, w.dir())
		}
		if dir := w.report(); reported != (dir == protocol.UUID{8}) {
			t.Errorf("reported %t: then reported %v", reported, dir)
		}
		w.check(w.moveTo("/data9"))
		w.steps()
		w.report()
		w.steps()
		if w.dir() != "/data9" {
			t.Errorf("reported %t: after another move it stays in %s", reported, w.dir())
		}
	}
}

// A new process resumes an unfinished move.
func TestMoveIsResumed(t *testing.T) {
	w := newMoving(t)
	w.append(5)
	w.check(w.moveTo("/data9"))
	w.steps()
	again := NewManager(w.manager.cfg, w.manager.log)
	again.proposer.cfg = w.manager.proposer.cfg
	w.manager = again
	old := w.image
	w.image = metadata.Empty()
	w.apply(slices.Collect(old.Records())...)
	w.p, _ = w.manager.Partition(protocol.UUID{1}, 0)
	w.append(1)
	w.steps()
	w.report()
	w.steps()
	if w.dir() != "/data9" || w.p.log.LEO() != 6 {
		t.Errorf("the log is in %s up to %d", w.dir(), w.p.log.LEO())
	}
}

// If the destination fails, the replica stays. If the source fails, the replica is offline and the
// future replica does not replace it.
func TestMoveAndDirectoryFails(t *testing.T) {
	for failed, name := range []string{"source", "target"} {
		w := newMoving(t)
		w.append(3)
		w.check(w.moveTo("/data9"))
		w.steps()
		w.report()
		w.append(1) // the future replica lacks this record
		w.store.Dirs()[failed].Fail(errors.New("input/output error"))
		w.manager.DirFailed()
		w.steps()
		if dir := w.report(); dir != (protocol.UUID{8}) {
			t.Errorf("%s: the controller believes that it is in %v", name, dir)
		}
		if serves := w.works(1); serves != (name == "target") || w.dir() != "/data8" {
			t.Errorf("%s: serves %t from %s", name, serves, w.dir())
		}
		if err := w.moveTo("/data9"); protocol.CodeOf(err) != protocol.ErrKafkaStorageError {
			t.Errorf("%s: a new move fails with %v", name, err)
		}
	}
}

// Invalid moves get Kafka's errors.
func TestMoveIsRefused(t *testing.T) {
	w := newMoving(t)
	for _, tc := range []struct {
		tp   protocol.TopicPartition
		p    *Partition
		path string
		want protocol.Error
	}{
		{movingTP, w.p, "/data7", protocol.ErrLogDirNotFound},
		{movingTP, w.p, "data8", protocol.ErrLogDirNotFound},
		{protocol.TopicPartition{Topic: strings.Repeat("x", 214)}, nil, "/data9", protocol.ErrInvalidTopicException},
		{protocol.TopicPartition{Topic: strings.Repeat("x", 213)}, nil, "/data9", protocol.ErrReplicaNotAvailable},
		{protocol.TopicPartition{Topic: "t2"}, nil, "/data9", protocol.ErrReplicaNotAvailable},
		{movingTP, w.p, "/data8", protocol.None},
	} {
		if err := w.manager.MoveTo(tc.tp, tc.p, tc.path); protocol.CodeOf(err) != tc.want {
			t.Errorf("%s to %s: %v, want %v", tc.tp, tc.path, err, tc.want)
		}
	}
	w.apply(w.in(2, protocol.UUID{8})...)
	p, _ := w.manager.Partition(protocol.UUID{2}, 0)
	if p.log.Dir().Path() != "/data9" {
		t.Errorf("the replica that was assigned later is in %s", p.log.Dir().Path())
	}
}

// A throttled move runs no step until the rate allows it.
func TestMoveIsThrottled(t *testing.T) {
	w := newMoving(t)
	w.append(100)
	rate := quota.NewRate(11, time.Second)
	w.manager.mover.cfg.Rate = rate
	rate.Set(1)
	w.check(w.moveTo("/data9"))
	w.step()
	for range 5 {
		w.step()
	}
	if dir := w.report(); dir != (protocol.UUID{9}) && dir != protocol.ZeroUUID {
		t.Errorf("reported %v", dir)
	}
	if rate.Wait() <= 0 {
		t.Error("what was copied does not count")
	}
	w.append(1)
	w.manager.mover.steps.Add(w.p)
	for range 5 {
		w.step()
	}
	if future, ok := w.store.Future(movingTP); !ok || future.LEO() != 100 {
		t.Error("the throttle does not hold")
	}
	rate.Set(quota.Unlimited)
	w.report()
	w.steps()
	if w.dir() != "/data9" || w.p.log.LEO() != 101 {
		t.Errorf("the log is in %s up to %d", w.dir(), w.p.log.LEO())
	}
}

// The future replica ends up equal to the log, however appends, truncations and deletions
// interleave with the steps of the move.
func TestMoveUnderChanges(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 1))
		w := newMoving(t)
		w.p.config.Log.SegmentBytes = 300
		w.manager.cfg.Store.Configure(movingTP, w.p.config)
		epoch := protocol.LeaderEpoch(0)
		w.append(2)
		w.check(w.moveTo("/data9"))
		for range 60 {
			switch log := w.p.log; rng.IntN(8) {
			case 0, 1, 2:
				w.p.mu.Lock()
				_, err := log.AppendAsLeader(w.batch(1+rng.IntN(4)), epoch, storage.AppendOptions{})
				w.p.mu.Unlock()
				w.check(err)
			case 3:
				epoch++
				log.AssignEpoch(epoch, log.LEO())
			case 4:
				w.p.mu.Lock()
				err := w.p.truncateLocked(w.p.log.TruncateTo, log.LogStartOffset()+rng.Int64N(log.LEO()-log.LogStartOffset()+1))
				w.p.mu.Unlock()
				w.check(err)
				epoch++
				log.AssignEpoch(epoch, log.LEO())
			case 5:
				if rng.IntN(4) == 0 {
					w.check(log.AdvanceLogStart(log.LogStartOffset() + rng.Int64N(log.LEO()-log.LogStartOffset()+1)))
				}
			default:
				w.step()
			}
		}
		want, start, end := w.records(w.p.log), w.p.log.LogStartOffset(), w.p.log.LEO()
		w.manager.mover.steps.Add(w.p)
		w.steps()
		w.report()
		w.steps()
		log := w.p.log
		if got := w.records(log); w.dir() != "/data9" || !bytes.Equal(got, want) || log.LogStartOffset() != start || log.LEO() != end {
			t.Fatalf("seed %d: the log in %s has %d bytes from %d to %d, want %d from %d to %d",
				seed, w.dir(), len(got), log.LogStartOffset(), log.LEO(), len(want), start, end)
		}
		for rest := want; len(rest) > 0; {
			b, tail, err := batch.Next(rest)
			w.check(err)
			if got := log.EpochFor(b.BaseOffset()); int32(got) != b.LeaderEpoch() && b.BaseOffset() >= start {
				t.Fatalf("seed %d: epoch of %d is %d, want %d", seed, b.BaseOffset(), got, b.LeaderEpoch())
			}
			rest = tail
		}
	}
}

// hookedLog calls a function before each read.
type hookedLog struct {
	partitionLog
	before func()
}

func (l hookedLog) Read(offset int64, maxBytes int, limit int64, minOneBatch bool) (*storage.Slice, error) {
	l.before()
	return l.partitionLog.Read(offset, maxBytes, limit, minOneBatch)
}

// Batches that are read after a truncation are not appended to the stale end of the future replica.
func TestMoveDetectsTruncation(t *testing.T) {
	w := newMoving(t)
	w.append(1)
	w.append(1)
	w.append(1)
	w.check(w.moveTo("/data9"))
	w.step()
	w.append(1)
	log := w.p.log
	w.p.log = hookedLog{log, func() {
		w.p.log = log
		w.p.mu.Lock()
		defer w.p.mu.Unlock()
		w.check(w.p.truncateLocked(w.p.log.TruncateTo, 1))
		log.AssignEpoch(1, 1)
		for range 4 {
			_, err := log.AppendAsLeader(w.batch(1), 1, storage.AppendOptions{})
			w.check(err)
		}
	}}
	w.manager.mover.steps.Add(w.p)
	w.steps()
	want := w.records(log)
	w.report()
	w.steps()
	if got := w.records(w.p.log); w.dir() != "/data9" || !bytes.Equal(got, want) {
		t.Errorf("the log in %s is another one", w.dir())
	}
}

// slowDirs calls a function at each operation.
type slowDirs struct {
	Directories
	before func(call string)
}

func (d slowDirs) Future(tp protocol.TopicPartition) (*storage.Log, bool) {
	future, ok := d.Directories.Future(tp)
	d.before("future")
	return future, ok
}

func (d slowDirs) CreateFuture(tp protocol.TopicPartition, dir *storage.Dir) (*storage.Log, error) {
	d.before("create")
	return d.Directories.CreateFuture(tp, dir)
}

func (d slowDirs) DropFuture(tp protocol.TopicPartition) error {
	d.before("drop")
	return d.Directories.DropFuture(tp)
}

func (d slowDirs) Replace(tp protocol.TopicPartition, future *storage.Log, exchange func(replace func() error) error) error {
	d.before("replace")
	return d.Directories.Replace(tp, future, exchange)
}

// If MoveTo replaces the future replica during resumeMove, the move continues with the new one.
func TestMoveIsResumedDuringAnotherMove(t *testing.T) {
	w := newMoving(t)
	w.append(3)
	w.check(w.moveTo("/data9"))
	w.steps()
	w.p.endMove(&w.manager.assignments) // as after a start
	began := false
	w.manager.mover.cfg.Directories = slowDirs{w.store, func(call string) {
		if call != "future" || began {
			return
		}
		began = true
		w.check(w.moveTo("/data8"))
		w.check(w.moveTo("/data9"))
	}}
	w.manager.resumeMove(w.p)
	if future, _ := w.store.Future(movingTP); !began || !w.p.movesInto(future) {
		t.Fatal("it moves into a dropped future replica")
	}
	w.steps()
	w.report()
	w.steps()
	if w.dir() != "/data9" || w.p.log.LEO() != 3 {
		t.Errorf("the log is in %s up to %d", w.dir(), w.p.log.LEO())
	}
}

// A cancelled move that had caught up does not cause a report of the new, empty future replica.
func TestDestinationIsReportedOnlyAfterCatchingUp(t *testing.T) {
	w := newMoving(t)
	w.append(3)
	w.check(w.moveTo("/data9"))
	old, _, _ := w.p.moving()
	w.check(w.moveTo("/data8"))
	w.check(w.moveTo("/data9"))
	if w.manager.reportDestination(w.p, old) || len(w.manager.assignments.take()) > 0 {
		t.Error("reported an empty future replica")
	}
}

// If the replica is deleted and its topic recreated during MoveTo, no future replica remains.
func TestMoveOfDeletedReplica(t *testing.T) {
	w := newMoving(t)
	w.manager.mover.cfg.Directories = slowDirs{w.store, func(call string) {
		if call == "create" {
			w.apply(&record.RemoveTopic{TopicID: protocol.UUID{1}})
			w.apply(&record.Topic{Name: "t1", TopicID: protocol.UUID{2}},
				&record.Partition{TopicID: protocol.UUID{2}, Leader: 1, Replicas: []protocol.NodeID{1}, ISR: []protocol.NodeID{1}, Directories: []protocol.UUID{{8}}})
		}
	}}
	if err := w.moveTo("/data9"); protocol.CodeOf(err) != protocol.ErrReplicaNotAvailable {
		t.Errorf("the move fails with %v", err)
	}
	if _, ok := w.store.Future(movingTP); ok {
		t.Error("an orphaned future replica remains")
	}
}

// A shutdown does not wait for a move.
func TestShutdownDoesNotWaitForMoves(t *testing.T) {
	w := newMoving(t)
	w.append(3)
	rate := quota.NewRate(11, time.Second)
	rate.Set(1)
	rate.Add(1 << 40) // a step is always due, but throttled
	w.manager.mover.cfg.Rate = rate
	w.check(w.moveTo("/data9"))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	ended := make(chan error, 1)
	go func() { ended <- w.manager.RunMoves(ctx) }()
	select {
	case err := <-ended:
		w.check(err)
	case <-time.After(10 * time.Second):
		t.Fatal("RunMoves does not return")
	}
	if _, due := w.manager.mover.steps.Begin(1); !due {
		t.Error("a step was made")
	}
}

// flakyController responds late or not at all, and publishes its records even later.
type flakyController struct {
	rng     *rand.Rand
	records chan record.Record
}

func (r *flakyController) Do(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	late := func() {
		if r.rng.IntN(2) == 0 {
			time.Sleep(time.Duration(r.rng.IntN(300)) * time.Millisecond)
		}
	}
	late()
	fate := r.rng.IntN(6)
	if fate == 0 {
		return nil, errors.New("the request was lost")
	}
	var assigner fakeAssigner
	if fate == 1 {
		assigner.partition = map[int32]protocol.Error{0: protocol.ErrUnknownServerError}
	} else {
		for _, d := range req.(*kmsg.AssignReplicasToDirsRequest).Directories {
			named := record.NewPartitionChange(protocol.UUID{1}, 0)
			named.Directories = []protocol.UUID{d.ID}
			r.records <- named
		}
	}
	late()
	if fate == 2 {
		return nil, errors.New("the response was lost")
	}
	return assigner.Do(context.Background(), req)
}

// After any sequence of moves, with any delays of the controller and the metadata, the replica ends
// up in the last destination and the metadata agrees.
func TestMovesMakeProgress(t *testing.T) {
	for seed := range uint64(100) {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 2))
			w := newMoving(t)
			for range 5 {
				w.append(20)
			}
			controller := &flakyController{rand.New(rand.NewPCG(seed, 3)), make(chan record.Record, 1000)}
			w.manager.proposer.cfg.Controller = controller
			var mu sync.Mutex
			turns := rand.New(rand.NewPCG(seed, 4))
			w.manager.mover.cfg.Directories = slowDirs{w.store, func(string) {
				mu.Lock()
				n := turns.IntN(30)
				mu.Unlock()
				for range n {
					runtime.Gosched()
				}
			}}
			w.manager.mover.cfg.Rate = quota.NewRate(11, time.Second)
			ctx, stop := context.WithCancel(t.Context())
			var group sync.WaitGroup
			for _, run := range []func(context.Context) error{w.manager.RunMoves, w.manager.RunAssignments} {
				group.Go(func() {
					if err := run(ctx); err != nil {
						t.Error(err)
					}
				})
			}
			group.Go(func() {
				for {
					select {
					case r := <-controller.records:
						w.apply(r)
					case <-ctx.Done():
						return
					}
				}
			})
			group.Go(func() {
				for range 300 {
					controller.records <- record.NewPartitionChange(protocol.UUID{1}, 0)
					time.Sleep(17 * time.Millisecond)
				}
			})
			group.Go(func() {
				for range 20 {
					if _, err := w.p.AppendAsLeader(w.batch(1), false, storage.AppendOptions{}); err != nil {
						t.Error(err)
					}
					time.Sleep(31 * time.Millisecond)
				}
			})
			last := ""
			for range 30 {
				last = []string{"/data8", "/data9"}[rng.IntN(2)]
				w.check(w.moveTo(last))
				switch rng.IntN(8) {
				case 0:
					w.manager.mover.cfg.Rate.Set(0)
				case 1, 2:
					w.manager.mover.cfg.Rate.Set(quota.Unlimited)
				case 3, 4:
					time.Sleep(time.Duration(rng.IntN(800)) * time.Millisecond)
				case 5:
					time.Sleep(3 * time.Second)
				}
			}
			time.Sleep(2 * time.Minute) // allow for the lowest rate and for failed requests
			stop()
			group.Wait()
			topic, _ := w.image.TopicByID(protocol.UUID{1})
			named, _ := topic.Partition(0)
			future, under := w.store.Future(movingTP)
			if under || w.dir() != last || named.Directories[0] != w.p.log.Dir().ID() {
				t.Fatalf("seed %d: moved to %s, it is in %s and the metadata names %v; still moving: %t (%v)", seed, last, w.dir(), named.Directories, under, w.p.movesInto(future))
			}
		})
	}
}
