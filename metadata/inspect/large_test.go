package inspect

import (
	"bytes"
	"io"
	"reflect"
	"testing"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

const widePartitions = 500

// wideLog has a topic with many partitions, and then a small one whose leader changes.
func wideLog(t *testing.T) string {
	partition := func(topic byte, id int32) record.Record {
		replicas := []protocol.NodeID{1, 2}
		return &record.Partition{TopicID: protocol.UUID{topic}, PartitionID: id, Replicas: replicas, ISR: replicas, Leader: 1, Directories: make([]protocol.UUID, 2)}
	}
	change := func(topic byte) record.Record {
		c := record.NewPartitionChange(protocol.UUID{topic}, 0)
		c.Leader = 2
		return c
	}
	records := []record.Record{topic("wide", 1)}
	for id := range int32(widePartitions) {
		records = append(records, partition(1, id))
	}
	records = append(records, change(1), topic("small", 2), partition(2, 0), change(2))
	return written(t, map[string][]record.Record{"00000000000000000000.log": records})
}

// A formatted partition takes hundreds of allocations, and one that is only visited takes one.
func TestOtherPartitionsAreNotFormatted(t *testing.T) {
	dir := wideLog(t)
	img := mustLoad(t, dir, At{})
	earlier := mustLoad(t, dir, offset(img.Offset()-1))
	for name, run := range map[string]func(){
		"show": func() {
			if err := Show(io.Discard, img, "topics/small", Options{}); err != nil {
				t.Error(err)
			}
		},
		"diff": func() {
			if len(Diff(earlier, img)) == 0 {
				t.Error("the states do not differ")
			}
		},
	} {
		if count := testing.AllocsPerRun(1, run); count > 10*widePartitions {
			t.Errorf("%s takes %.0f allocations beside %d partitions", name, count, widePartitions)
		}
	}
}

type onlyTopic struct {
	Source
	name string
}

func (s onlyTopic) WantsPartitionsOf(topic string) bool { return topic == s.name }

func TestSelectiveSourceSkipsOtherPartitions(t *testing.T) {
	dir := wideLog(t)
	small, err := ParseObject("topic", "small")
	if err != nil {
		t.Fatal(err)
	}
	history := func(src Source) (text string, partitions int) {
		h, err := ReadHistory(src, At{}, small)
		if err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		if err := ShowHistory(&out, h, small, Options{}); err != nil {
			t.Fatal(err)
		}
		return out.String(), h.Image.Count().Partitions
	}
	want, all := history(Files(dir))
	got, loaded := history(onlyTopic{Files(dir), "small"})
	if got != want || loaded != 1 || all != widePartitions+1 {
		t.Errorf("%d of %d partitions were loaded, and the history is\n%s\nwant\n%s", loaded, all, got, want)
	}
}

func TestTimelineHoldsAnUnchangedPartitionOnce(t *testing.T) {
	timeline := follow(t, NewFollower(20*keptOverhead), Files(wideLog(t)))
	of := func(img *metadata.Image) *metadata.Partition {
		p, _ := img.Partition(protocol.TopicPartition{Topic: "wide", Partition: 1})
		return p
	}
	if p := of(timeline.Base); p == nil || p != of(timeline.Latest) {
		t.Errorf("the oldest state has the partition at %p, and the latest at %p", p, of(timeline.Latest))
	}
}

func TestDiffComparesEveryFieldOfAPartition(t *testing.T) {
	for i := range reflect.TypeFor[metadata.Partition]().NumField() {
		var changed metadata.Partition
		if field := reflect.ValueOf(&changed).Elem().Field(i); field.Kind() == reflect.Slice {
			field.Set(reflect.MakeSlice(field.Type(), 1, 1))
		} else {
			field.SetInt(1)
		}
		if isSamePartition(&changed, &metadata.Partition{}) {
			t.Errorf("%+v equals the zero partition", changed)
		}
	}
}
