package coordinator

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// obedient is a machine whose events are the outcomes that it returns. It replies "done" to each call.
type obedient struct {
	replayed []Record
	releases int
}

func (m *obedient) Replay(r Record) { m.replayed = append(m.replayed, r) }
func (m *obedient) Release()        { m.releases++ }

func (m *obedient) Loaded(time.Time) Outcome {
	return Outcome{Timers: []Timer{{Key: "loaded", After: time.Hour, Event: Outcome{Records: []Record{one("loaded")}}}}}
}

func (m *obedient) Handle(_ time.Time, to Token, event any) Outcome {
	o, _ := event.(Outcome)
	return o.And(Outcome{Replies: []Reply{{To: to, Answer: "done"}}})
}

// keys lists the replayed records as KEY@OFFSET.
func (m *obedient) keys() string {
	var keys []string
	for _, r := range m.replayed {
		keys = append(keys, fmt.Sprintf("%s@%d", r.Key, r.Offset))
	}
	return strings.Join(keys, " ")
}

// obedientWorld is a world whose machines are obedient. machine is the newest one.
type obedientWorld struct {
	*world
	machine *obedient
	loads   int
}

func withObedientMachine(t *testing.T, test func(*testing.T, *obedientWorld)) {
	synctest.Test(t, func(t *testing.T) {
		w := &obedientWorld{}
		w.world = newWorld(t, Config{Loaded: func(time.Duration) { w.loads++ }})
		defer w.end()
		w.c.cfg.NewMachine = func(int32) Machine {
			w.machine = &obedient{}
			return w.machine
		}
		w.topic(1)
		synctest.Wait()
		test(t, w)
	})
}

func (w *obedientWorld) reload() {
	w.lead(1)
	synctest.Wait()
}

func (w *obedientWorld) expectReplayed(want string) {
	w.t.Helper()
	synctest.Wait()
	if got := w.machine.keys(); got != want {
		w.t.Errorf("the machine has replayed %q, want %q", got, want)
	}
}

func TestMachineSeesTheSameRecordsAfterAnAppendAndAfterALoad(t *testing.T) {
	withObedientMachine(t, func(t *testing.T, w *obedientWorld) {
		w.reload()
		producer := &batch.Producer{ID: 7, Epoch: 2, BaseSequence: -1}
		w.expect(Outcome{Records: []Record{one("a"), one("b")}}, "done")
		w.expect(Outcome{Records: []Record{one("c")}, Producer: producer, Conditions: storage.AppendOptions{Verified: true}}, "done")
		w.expect(Outcome{Records: []Record{MarkerRecord(true, 1)}, Producer: producer}, "done")
		first := w.machine
		if r := first.replayed[2]; r.Offset != 2 || r.LeaderEpoch != 1 || r.ProducerID != 7 || !r.Transactional {
			t.Errorf("the transactional record is %+v", r)
		}
		w.reload()
		if appended, loaded := fmt.Sprintf("%+v", first.replayed), fmt.Sprintf("%+v", w.machine.replayed); appended != loaded {
			t.Errorf("appended\n%s\nbut loaded\n%s", appended, loaded)
		}
		if first.releases != 1 || w.machine.releases != 0 || w.loads != 3 {
			t.Errorf("%d releases of the old machine, %d of the new machine, and %d loads", first.releases, w.machine.releases, w.loads)
		}
	})
}

// A shard releases its machine after a failed load, and again when it ends.
func TestMachineIsReleasedOnce(t *testing.T) {
	machine := &obedient{}
	s := &shard{machine: machine}
	s.releaseMachine()
	s.releaseMachine()
	if machine.releases != 1 {
		t.Errorf("the machine was released %d times", machine.releases)
	}
}

func TestAppliedRecordsAreReplayedOnlyByALoad(t *testing.T) {
	withObedientMachine(t, func(t *testing.T, w *obedientWorld) {
		w.expect(Outcome{Records: []Record{one("a")}, Applied: true}, "done")
		w.expectReplayed("")
		w.reload()
		w.expectReplayed("a@0")
	})
}

func TestRecordsBeyondTheSizeOfABatchMustBeSplitOrMandatory(t *testing.T) {
	withObedientMachine(t, func(t *testing.T, w *obedientWorld) {
		sized := func(key string, bytes int) Record { return Record{Key: []byte(key), Value: make([]byte, bytes)} }
		halves := []Record{sized("a", maxBatch/2), sized("b", maxBatch/2)}
		w.expect(Outcome{Records: halves}, "UNKNOWN_SERVER_ERROR")
		w.expect(Outcome{Records: halves, Mandatory: true}, "done")
		w.expect(Outcome{Records: halves, Split: true}, "done")
		// The batches before a failed one stay, and none follows it.
		w.expect(Outcome{Records: []Record{one("c"), sized("d", maxBatch), one("e")}, Split: true}, "UNKNOWN_SERVER_ERROR")
		w.expectReplayed("a@0 b@1 a@2 b@3 c@4")
	})
}

func TestValueThatCannotBeEncodedIsNotStoredAsATombstone(t *testing.T) {
	withObedientMachine(t, func(t *testing.T, w *obedientWorld) {
		value := kmsg.OffsetCommitValue{Metadata: strings.Repeat("m", math.MaxInt16+1)}
		w.expect(Outcome{Records: []Record{one("a"), ValueRecord([]byte("b"), value.AppendTo(nil))}, Split: true}, "UNKNOWN_SERVER_ERROR")
		w.expect(Outcome{Records: []Record{one("c")}}, "done")
		w.expectReplayed("c@0")
	})
}

func TestLoadBeginsInsideABatchAtTheLogStartOffset(t *testing.T) {
	withObedientMachine(t, func(t *testing.T, w *obedientWorld) {
		w.expect(Outcome{Records: []Record{one("a"), one("b"), one("c")}}, "done")
		if err := w.partition().Expire(0, 1); err != nil {
			t.Fatal(err)
		}
		w.reload()
		w.expectReplayed("b@1 c@2")
	})
}

func TestTimersFireInTheOrderOfTheirLastSetting(t *testing.T) {
	withObedientMachine(t, func(t *testing.T, w *obedientWorld) {
		set := func(key string, after time.Duration) {
			w.expect(Outcome{Timers: []Timer{{Key: key, After: after, Event: Outcome{Records: []Record{one(key)}}}}}, "done")
		}
		for _, key := range []string{"a", "b", "c", "d"} {
			set(key, time.Minute)
		}
		w.expect(Outcome{Timers: []Timer{{Key: "b"}}}, "done") // stops it
		set("a", time.Minute)
		set("d", time.Second)
		set("b", 2*time.Minute)
		time.Sleep(2 * time.Hour)
		w.expectReplayed("d@0 c@1 a@2 b@3 loaded@4")
	})
}

func TestPausedShardHandlesNothingUntilThePauseEnds(t *testing.T) {
	withObedientMachine(t, func(t *testing.T, w *obedientWorld) {
		until := make(chan struct{})
		w.expect(Outcome{Records: []Record{one("a")}}, "done")
		pause := w.c.PauseAll(Outcome{}, until)[0]
		if got := answer(pause.Call); got != "done" || !pause.Unchanged() {
			t.Errorf("the pause got %s; unchanged: %t", got, pause.Unchanged())
		}
		waiting := w.c.Submit(0, Outcome{Records: []Record{one("b")}})
		synctest.Wait()
		w.expectReplayed("a@0")
		close(until)
		if got := answer(waiting); got != "done" || pause.Unchanged() {
			t.Errorf("after the pause, the call got %s; unchanged: %t", got, pause.Unchanged())
		}
	})
}

func TestShardEndsWithItsTopicAndWithTheCoordinator(t *testing.T) {
	withObedientMachine(t, func(t *testing.T, w *obedientWorld) {
		w.apply(&record.RemoveTopic{TopicID: stateID})
		synctest.Wait()
		if w.machine.releases != 1 {
			t.Error("the shard of a deleted topic still runs")
		}
		w.topic(1)
		synctest.Wait()
		w.expect(Outcome{}, "done")
		w.end()
		if w.machine.releases != 1 {
			t.Error("Run has returned before its shard")
		}
		w.lead(1)
		w.expect(Outcome{}, protocol.ErrNotCoordinator.Error())
	})
}

func TestAndKeepsWhatEitherOutcomeAsksFor(t *testing.T) {
	full := Outcome{
		Records: []Record{one("a")}, Split: true, Mandatory: true, Applied: true,
		Producer: &batch.Producer{}, Conditions: storage.AppendOptions{Verified: true},
		Then: func(error) Outcome { return Outcome{} }, AfterCommit: func(Shard) {},
		Tasks: []func() any{nil}, Replies: []Reply{{To: 1}}, Timers: []Timer{{Key: "a"}},
	}
	for _, sum := range []Outcome{full.And(Outcome{}), Outcome{}.And(full)} {
		if got, want := fmt.Sprintf("%+v", sum), fmt.Sprintf("%+v", full); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	for name, conflicting := range map[string]Outcome{
		"a second Then":        {Then: full.Then},
		"a second AfterCommit": {AfterCommit: full.AfterCommit},
		"unapplied records":    {Records: full.Records},
	} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("And accepts %s", name)
				}
			}()
			full.And(conflicting)
		}()
	}
}
