//go:build integration

package groups

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/rawconn"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
)

// withOneCoordinator starts three brokers whose groups share a coordinator, which it returns.
func withOneCoordinator(t *testing.T, groups ...string) (*harness.World, int32) {
	klamm := harness.Klamm
	w := harness.NewWorld(t, harness.StartSplit(t, []harness.Kind{klamm}, []harness.Kind{klamm, klamm, klamm},
		"min.insync.replicas=2", "offsets.topic.num.partitions=1", "offsets.commit.timeout.ms=1000"))
	w.Create("t", 1)
	for _, group := range groups {
		w.Commit(group, "t", 10)
	}
	w.AwaitISR(protocol.OffsetsTopic, 1, 2, 3)
	return w, w.Leader(protocol.OffsetsTopic)
}

// exchange sends one request on a connection of its own, without retries.
func exchange(w *harness.World, broker int32, req kmsg.Request) kmsg.Response {
	conn, err := rawconn.Dial(w.T, w.Node(broker).Address, w.Patience)
	if err != nil {
		return nil
	}
	defer conn.Close()
	check.NoError(w.T, conn.Send(req))
	resp, _ := conn.Receive() // A broker that reaches none of its peers disconnects its clients.
	return resp
}

// readOffset returns a group's offset or the name of the error.
func readOffset(w *harness.World, broker int32, group string) string {
	fetch := requests.OffsetFetch(group, "t", [16]byte{}, 0)
	fetch.Version = 8
	resp, ok := exchange(w, broker, fetch).(*kmsg.OffsetFetchResponse)
	if !ok {
		return "no response"
	}
	if code := protocol.Error(resp.Groups[0].ErrorCode); code != protocol.None {
		return code.Error()
	}
	return fmt.Sprint(resp.Groups[0].Topics[0].Partitions[0].Offset)
}

func TestOffsetsAreReadableBehindAnUnreplicatedCommit(t *testing.T) {
	t.Parallel()
	w, id := withOneCoordinator(t, "quiet", "busy")
	first, second := w.Node(w.Others(id)[0]), w.Node(w.Others(id)[1])
	first.Stop()
	w.AwaitISR(protocol.OffsetsTopic, w.Others(w.Others(id)[0])...)
	second.Signal(syscall.SIGSTOP)
	commit := requests.OffsetCommit("busy", "t", [16]byte{}, 0, 11)
	commit.Version = 8
	code := exchange(w, id, commit).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
	check.Equal(t, "the commit's result", protocol.Error(code), protocol.ErrCoordinatorNotAvailable)
	second.Kill()
	expect := func(group, want string) {
		t.Helper()
		w.Await(group+" to get "+want, func() bool { return readOffset(w, id, group) == want })
	}
	expect("quiet", "10")
	expect("busy", "10")

	// The next process cannot know whether the commit was acknowledged.
	w.Node(id).Stop()
	w.Node(id).Restart()
	expect("quiet", "10")
	check.Equal(t, "the result for the last commit", readOffset(w, id, "busy"), protocol.ErrCoordinatorLoadInProgress.Error())
	stdout, stderr, _ := harness.Run(t, "group", "describe", "busy", "-b", w.Node(id).Address)
	check.Contains(t, stdout+stderr, "its last commit is not replicated yet")
	first.Restart()
	expect("busy", "11")
}

func TestReadingOffsetsWritesNothing(t *testing.T) {
	t.Parallel()
	w, id := withOneCoordinator(t, "g")
	// A follower that is slow once costs some barriers.
	w.Await("reads that write nothing", func() bool {
		before := w.Count(protocol.OffsetsTopic)
		for range 20 {
			check.Equal(t, "the offset", readOffset(w, id, "g"), "10")
		}
		return w.Count(protocol.OffsetsTopic) == before
	})
}
