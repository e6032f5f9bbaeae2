package group

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/protocol"
)

func limitedMachine(memory *Memory) *Machine {
	return NewMachine(Config{MaxSize: math.MaxInt32, MaxSessionTimeout: time.Hour, Memory: memory}, zerolog.Nop())
}

// handleAndReplay handles an event and returns the error code of the first reply.
func handleAndReplay[E Commit | Join | Delete | sessionExpired](m *Machine, event E) protocol.Error {
	out := m.Handle(time.Time{}, coordinator.Token(1), event)
	if !out.Applied {
		for _, r := range out.Records {
			m.Replay(r)
		}
	}
	if len(out.Replies) == 0 {
		return protocol.None
	}
	if resp, ok := out.Replies[0].Answer.(*kmsg.JoinGroupResponse); ok {
		return protocol.Error(resp.ErrorCode)
	}
	return protocol.CodeOf(out.Replies[0].Err)
}

func commitOf(group string, partitions int32) Commit {
	e := Commit{Group: group, Generation: -1, RetentionMs: -1}
	for p := range partitions {
		e.Offsets = append(e.Offsets, NewOffset{TopicIDPartition: TopicIDPartition{Topic: "t", Partition: p}})
	}
	return e
}

func joinOf(group, client string, version int16) Join {
	return Join{ClientID: client, Fresh: "1", Request: &kmsg.JoinGroupRequest{
		Version: version, Group: group, ProtocolType: consumerType,
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: make([]byte, 1000)}},
	}}
}

func TestFloodOfGroupsLeavesRoomForExistingOnes(t *testing.T) {
	memory := NewMemory(1 << 20)
	flooded, other := limitedMachine(memory), limitedMachine(memory)
	handleAndReplay(other, commitOf("old", 1))
	for i := range 1000 {
		handleAndReplay(flooded, commitOf(fmt.Sprint(i), 1))
	}
	if code := handleAndReplay(other, commitOf("new", 1)); code != protocol.ErrCoordinatorNotAvailable {
		t.Errorf("new group at the limit: %v", code)
	}
	if code := handleAndReplay(other, commitOf("old", 100)); code != protocol.None {
		t.Errorf("existing group: %v", code)
	}
	flooded.Release()
	if code := handleAndReplay(other, commitOf("new", 1)); code != protocol.None {
		t.Errorf("new group after the other partition was unloaded: %v", code)
	}
}

func TestFloodOfMembersIsLimitedAndRefunded(t *testing.T) {
	for _, version := range []int16{3, 5} { // members, and pending member IDs
		memory := NewMemory(1 << 20)
		m := limitedMachine(memory)
		var last protocol.Error
		for i := range 1000 {
			last = handleAndReplay(m, joinOf("g", fmt.Sprint(i), version))
		}
		if last != protocol.ErrCoordinatorNotAvailable || handleAndReplay(m, commitOf("h", 3)) != protocol.None {
			t.Errorf("v%d: the last join got %v with %d bytes used", version, last, memory.Used())
		}
		for i := range 1000 {
			handleAndReplay(m, sessionExpired{"g", fmt.Sprint(i, "-1")})
		}
		handleAndReplay(m, Delete{"h"})
		m.dropHistory("g")
		if used, want := memory.Used(), groupOverhead+len("g"+m.groups["g"].protocolType); used != int64(want) {
			t.Errorf("v%d: %d bytes are charged for one empty group, want %d", version, used, want)
		}
	}
}

func TestOversizedRecordsAreNotBuilt(t *testing.T) {
	m := limitedMachine(nil)
	if code := handleAndReplay(m, commitOf(strings.Repeat("g", 30_000), 10_000)); code != protocol.ErrInvalidCommitOffsetSize {
		t.Errorf("commit of 300 MB: %v", code)
	}
	if code := handleAndReplay(m, joinOf("g", strings.Repeat("c", math.MaxInt16), 7)); code != protocol.ErrInvalidRequest {
		t.Errorf("member ID above 32,767 bytes: %v", code)
	}
}

func TestLargeGroupsLeaveRoomForTheRestartOfASmallOne(t *testing.T) {
	memory := NewMemory(1 << 20)
	m := limitedMachine(memory)
	for _, name := range []string{"small", "a", "b", "c", "d", "e"} {
		handleAndReplay(m, commitOf(name, 1))
	}
	for i := range 1000 {
		handleAndReplay(m, joinOf(string(rune('a'+i%5)), fmt.Sprint(i), 3))
	}
	if used := memory.Used(); used < memory.Limit()-4096 || used > memory.Limit() {
		t.Fatalf("the large groups have not filled the limit, or have passed it: %d bytes are used", used)
	}
	for i := range 1000 {
		if code := handleAndReplay(m, joinOf("small", fmt.Sprint(i), 3)); i < 5 && code != protocol.None {
			t.Errorf("member %d of the small group: %v", i, code)
		}
	}
	if used := memory.Used(); used > memory.Limit()+memory.Limit()/32 {
		t.Errorf("the small group has grown on, and %d bytes are used", used)
	}
}
