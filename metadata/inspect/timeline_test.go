package inspect

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol/batch"
)

// flaky is a source whose reads fail after a number of batches.
type flaky struct {
	Source
	batches int
}

var errCutOff = errors.New("cut off")

func (f flaky) ReadLog(from int64, each func(batch.Batch) error) error {
	return f.Source.ReadLog(from, func(b batch.Batch) error {
		if b.NextOffset() > from {
			if f.batches--; f.batches < 0 {
				return errCutOff
			}
		}
		return each(b)
	})
}

// follow updates until the source has been read to its end.
func follow(t *testing.T, f *Follower, src Source) *Timeline {
	t.Helper()
	for {
		timeline, err := f.Update(src)
		if err == nil {
			return timeline
		}
		if !errors.Is(err, errCutOff) {
			t.Fatal(err)
		}
	}
}

func transactionLog(t *testing.T) string {
	return written(t, map[string][]record.Record{"00000000000000000000.log": {
		topic("a", 1), &record.BeginTransaction{}, topic("b", 2), topic("c", 3), &record.EndTransaction{}, &record.NoOp{},
		&record.BeginTransaction{}, topic("aborted", 4), &record.AbortTransaction{}, topic("d", 5),
		&record.BeginTransaction{}, topic("open", 6),
	}})
}

func TestTimelineHasTheStatesOfTheLog(t *testing.T) {
	for _, dir := range []string{kafkaDir, transactionLog(t)} {
		for _, maxBytes := range []int{1 << 20, 20 * keptOverhead, 2 * keptOverhead} {
			f := NewFollower(maxBytes)
			timeline := follow(t, f, flaky{Files(dir), 3})
			if f.bytes > maxBytes {
				t.Errorf("the follower holds %d bytes, and its limit is %d", f.bytes, maxBytes)
			}
			if diff := Diff(timeline.Latest, mustLoad(t, dir, At{})); len(diff) > 0 {
				t.Errorf("limit %d: the latest state differs: %v", maxBytes, diff)
			}
			for at := range min(timeline.Latest.Offset()+3, 70) {
				img, err := timeline.Image(offset(at))
				if at < timeline.Base.Offset() && maxBytes < 1<<20 && errors.Is(err, ErrBeforeTimeline) {
					continue
				}
				if err != nil {
					t.Fatalf("limit %d, offset %d: %v", maxBytes, at, err)
				}
				if diff := Diff(img, mustLoad(t, dir, offset(at))); len(diff) > 0 {
					t.Fatalf("limit %d, offset %d: the states differ: %v", maxBytes, at, diff)
				}
			}
		}
	}
}

func headlines(timeline *Timeline) (lines []string) {
	for _, s := range timeline.Steps {
		category, headline := s.Summary(nil)
		lines = append(lines, fmt.Sprintf("%d-%d %s: %s", s.First, s.Last, category, headline))
	}
	return lines
}

func TestStepsAreCommittedChanges(t *testing.T) {
	timeline := follow(t, NewFollower(1<<20), Files(transactionLog(t)))
	want := []string{"0-0 topic: topic a created", "2-4 topic: topic b created, and 1 more", "9-9 topic: topic d created"}
	if got := headlines(timeline); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if img, err := timeline.Image(At{Time: time.UnixMilli(3500)}); err != nil || img.NumTopics() != 1 {
		t.Errorf("in the middle of a transaction: %v, %d topics; want 1", err, img.NumTopics())
	}
}

func TestFollowerStartsOverForAnotherLog(t *testing.T) {
	f := NewFollower(1 << 20)
	first := follow(t, f, Files(kafkaDir))
	want := headlines(first)
	if shorter := follow(t, f, Files(transactionLog(t))); len(shorter.Steps) != 3 {
		t.Errorf("the steps of a shorter log are %q", headlines(shorter))
	}
	if longer := follow(t, f, Files(kafkaDir)); !slices.Equal(headlines(longer), want) {
		t.Errorf("the steps of a longer log are %q, want %q", headlines(longer), want)
	}
	if !slices.Equal(headlines(first), want) {
		t.Error("an update changed an earlier timeline")
	}
	if _, err := f.Update(flaky{Files(kafkaDir), 1}); err != nil {
		t.Errorf("the same log was read again: %v", err)
	}
}

func TestTimelineAgreesWithHistoryAndExplanation(t *testing.T) {
	timeline := follow(t, NewFollower(1<<20), Files(kafkaDir))
	partition, _ := ParsePath("topics/orders/partitions/0")
	history, err := LoadHistory(kafkaDir, At{}, partition)
	if err != nil {
		t.Fatal(err)
	}
	steps := slices.DeleteFunc(slices.Clone(timeline.Steps), func(s Step) bool { return !s.Concerns(partition) })
	all, err := timeline.Effects(steps, &partition, 10)
	effects := slices.DeleteFunc(slices.Concat(all...), func(e Effect) bool { return len(e.Changes) == 0 })
	if err != nil || len(effects) < 2 || !slices.EqualFunc(effects, history.Events, func(a Effect, b Event) bool {
		return a.Offset == b.Offset && slices.Equal(a.Changes, b.Changes)
	}) {
		t.Errorf("%v: the effects are %+v, and the history is %+v", err, effects, history.Events)
	}

	orders, _ := ParsePath("topics/orders")
	single, err := ReadExplanation(Files(kafkaDir), offset(timeline.Latest.Offset()), partition)
	if err != nil {
		t.Fatal(err)
	}
	whole, err := timeline.Explain(At{}, orders)
	if err != nil || !reflect.DeepEqual(whole.Partitions[0], single.Partitions[0]) {
		t.Errorf("%v: as part of its topic %+v, and alone %+v", err, whole.Partitions[0], single.Partitions[0])
	}
}

func TestRelativeMoments(t *testing.T) {
	for _, text := range []string{"90m", "-1h30m"} {
		earliest := time.Now().Add(-90 * time.Minute)
		at, err := ParseAt(text)
		if err != nil || at.Time.Before(earliest) || at.Time.After(time.Now().Add(-90*time.Minute)) {
			t.Errorf("%s is %v, %v; want about %v", text, at.Time, err, earliest)
		}
	}
	for _, text := range []string{"-5", "5 x", "--5m", "", "0001-01-01T00:00:00Z"} {
		if at, err := ParseAt(text); err == nil {
			t.Errorf("%q is accepted as %+v", text, at)
		}
	}
}

// FuzzNames parses arbitrary object names, as from a user or a URL. Every name that parses has a
// history.
func FuzzNames(f *testing.F) {
	for _, name := range []string{"topics/orders/partitions/0", "orders-0", "configs/brokers/<default>", "scram/SCRAM-SHA-256/a%2Fb", "topics/0", "/", "-", "voters"} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		objects, _ := ParseTopicOrPartition(name)
		if o, err := ParsePath(name); err == nil {
			objects = append(objects, o)
		}
		for _, o := range objects {
			h, err := LoadHistory(kafkaDir, offset(40), o)
			if err == nil {
				err = ShowHistory(&strings.Builder{}, h, o, Options{JSON: true})
			}
			if err != nil {
				t.Errorf("%q: %v", name, err)
			}
		}
	})
}
