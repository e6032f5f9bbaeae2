package group

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/protocol"
)

// trackedLog is a machine whose log is committed up to a high watermark that the test sets.
type trackedLog struct {
	*Machine
	records       []coordinator.Record
	highWatermark int64
}

// loadTracked loads a machine from records, of which those below the high watermark are committed.
func loadTracked(records []coordinator.Record, highWatermark int64) *trackedLog {
	l := &trackedLog{Machine: NewMachine(Config{}, zerolog.Nop()), highWatermark: highWatermark}
	l.TrackCommits(func(offset int64) bool { return offset < l.highWatermark })
	for _, r := range records {
		l.append(r)
	}
	l.Loaded(time.UnixMilli(1))
	return l
}

func (l *trackedLog) append(r coordinator.Record) {
	r.Offset = int64(len(l.records))
	l.records = append(l.records, r)
	l.Replay(r)
}

func (l *trackedLog) ask(event any) coordinator.Reply {
	return l.Handle(time.Now(), 1, event).Replies[0]
}

func commitRecord(group string, partition int32, value int64) coordinator.Record {
	return offsetRecord(group, "t", partition, offset{offset: value, expireMs: -1})
}

func randomOffsetRecord(rng *rand.Rand) coordinator.Record {
	group, partition, producer := fmt.Sprint("g", rng.IntN(2)), rng.Int32N(3), rng.Int64N(2)
	r := commitRecord(group, partition, rng.Int64N(1000))
	switch rng.IntN(6) {
	case 0:
		return offsetTombstone(group, "t", partition)
	case 1:
		r.Transactional, r.ProducerID = true, producer
	case 2:
		r = coordinator.MarkerRecord(rng.IntN(2) == 0, 0)
		r.Transactional, r.ProducerID = true, producer
	}
	return r
}

func TestReadsSeeTheOffsetsAtTheHighWatermark(t *testing.T) {
	partitions := []TopicIDPartition{{Topic: "t", Partition: 2}, {Topic: "t"}, {Topic: "t", Partition: 1}}
	for seed := range uint64(100) {
		rng, l := rand.New(rand.NewPCG(seed, 0)), loadTracked(nil, 0)
		for range 60 {
			l.append(randomOffsetRecord(rng))
			if rng.IntN(4) == 0 {
				l.highWatermark += rng.Int64N(int64(len(l.records)) - l.highWatermark + 1)
			}
			committed, whole := loadTracked(l.records[:l.highWatermark], l.highWatermark), loadTracked(l.records, int64(len(l.records)))
			for _, e := range []Fetch{{Group: "g0", All: true}, {Group: "g1", Partitions: partitions}} {
				if got, want := l.ask(e), committed.ask(e); !got.Committed || !reflect.DeepEqual(got, want) {
					t.Fatalf("seed %d: %+v gets\n%+v, want\n%+v", seed, e, got, want)
				}
				e.RequireStable = true
				got := l.ask(e)
				if !got.Committed {
					if want := whole.ask(e); !reflect.DeepEqual(got.Answer, want.Answer) {
						t.Fatalf("seed %d: %+v gets\n%+v after its wait, want\n%+v", seed, e, got, want)
					}
					continue
				}
				// An uncommitted record may add a pending offset, or abort one.
				plain := committed.ask(Fetch{Group: e.Group, All: e.All, Partitions: e.Partitions}).Answer.([]FoundOffset)
				for i, f := range got.Answer.([]FoundOffset) {
					if f.Unstable != whole.pending.has(e.Group, f.Topic, f.Partition) || !f.Unstable && f != plain[i] {
						t.Fatalf("seed %d: %+v gets %+v, and the committed offset is %+v", seed, e, f, plain[i])
					}
				}
			}
		}
		l.highWatermark = int64(len(l.records))
		if l.ask(Fetch{}); len(l.uncommitted.changes)+len(l.uncommitted.newest) > 0 {
			t.Errorf("seed %d: committed changes are kept: %+v", seed, l.uncommitted)
		}
	}
}

func TestStableReadWaitsOnlyForTheEndOfItsGroupsTransaction(t *testing.T) {
	pending, marker := commitRecord("transactional", 0, 1), coordinator.MarkerRecord(true, 0)
	pending.Transactional = true
	l := loadTracked([]coordinator.Record{pending}, 1)
	l.append(commitRecord("busy", 0, 1))
	l.append(marker)
	for group, waits := range map[string]bool{"transactional": true, "busy": false, "quiet": false} {
		if reply := l.ask(Fetch{Group: group, All: true, RequireStable: true}); reply.Committed == waits {
			t.Errorf("%s gets %+v", group, reply)
		}
	}
}

func TestLoadRefusesOnlyGroupsWithACommitOfUnknownOutcome(t *testing.T) {
	l := loadTracked([]coordinator.Record{commitRecord("quiet", 0, 5), commitRecord("busy", 0, 5), commitRecord("busy", 0, 6)}, 2)
	expect := func(group string, want int64) {
		t.Helper()
		if reply := l.ask(Fetch{Group: group, All: true}); reply.Err != nil || !reply.Committed || reply.Answer.([]FoundOffset)[0].Offset != want {
			t.Errorf("%s gets %+v, want offset %d", group, reply, want)
		}
	}
	expect("quiet", 5)
	if reply := l.ask(Fetch{Group: "busy", All: true}); !errors.Is(reply.Err, protocol.ErrCoordinatorLoadInProgress) || !reply.Immediate {
		t.Errorf("got %+v", reply)
	}
	l.highWatermark = 3
	expect("busy", 6)
}

func TestCommitsAreRefusedBehindManyThatAreStuck(t *testing.T) {
	l, stuck := loadTracked(nil, 0), commitRecord("g", 0, 1)
	commit := Commit{Group: "g", Generation: -1, RetentionMs: -1, Offsets: []NewOffset{{TopicIDPartition: TopicIDPartition{Topic: "t"}}}}
	for range maxUncommittedChanges {
		if reply := l.ask(commit); reply.Err != nil {
			t.Fatal(reply.Err)
		}
		l.append(stuck)
	}
	if reply := l.ask(commit); !errors.Is(reply.Err, protocol.ErrCoordinatorNotAvailable) {
		t.Errorf("got %+v", reply)
	}
	l.highWatermark = 1
	if reply := l.ask(commit); reply.Err != nil {
		t.Error(reply.Err)
	}
}
