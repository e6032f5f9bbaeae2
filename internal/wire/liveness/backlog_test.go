package liveness

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

func TestOmittedBacklogsCountForEveryUndescribedPartition(t *testing.T) {
	topic := strings.Repeat("t", 249)
	var all []Backlog
	for i := range int32(MaxBacklogs + 2) {
		all = append(all, Backlog{Topic: topic, Partition: i, Behind: []protocol.NodeID{protocol.NodeID(i)}, Records: 1 << 60, NeedsLeader: true})
	}
	var tags kmsg.Tags
	NewBacklogs(all).Tag(&tags)
	got, _ := BacklogsOf(&tags)
	for partition, want := range map[int32][]protocol.NodeID{7: {7}, MaxBacklogs: {MaxBacklogs, MaxBacklogs + 1}} {
		if behind := got.Behind(protocol.TopicPartition{Topic: topic, Partition: partition}); !slices.Equal(behind, want) {
			t.Errorf("in partition %d, brokers %v are behind, want %v", partition, behind, want)
		}
	}
}

func TestUnreadableBacklogsAreNotTakenForNone(t *testing.T) {
	oversized := "{}" + strings.Repeat(" ", maxBacklogBytes)
	for encoded, want := range map[string]bool{"": true, "{}": true, "{": false, oversized: false} {
		var tags kmsg.Tags
		wire.Backlogs.Set(&tags, []byte(encoded))
		if _, isReadable := BacklogsOf(&tags); isReadable != want {
			t.Errorf("%.10q is readable: %t", encoded, isReadable)
		}
	}
}

func TestResponseToAPingNamesTheBrokersThatAreBehind(t *testing.T) {
	var tags kmsg.Tags
	writes := Writes{Longest: time.Second}
	SetStatus(&tags, NewPing(1), writes, 2, 1<<20)
	if got := BehindOf(&tags); !slices.Equal(got, []protocol.NodeID{2, 1 << 20}) || WritesOf(&tags) != writes || FencedAt(&tags) != 0 {
		t.Errorf("got %v, %+v and %d", got, WritesOf(&tags), FencedAt(&tags))
	}
	SetFencedAt(&tags, 1<<40)
	if got := BehindOf(&tags); got != nil {
		t.Errorf("an offset is read as %v", got)
	}
}
