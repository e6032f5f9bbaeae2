package quorum

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/raftlog"
)

// The requests are built and sent here, because a running node does that only every few seconds.
func TestVoterRecordAsksForWhatItsEntryLacks(t *testing.T) {
	t.Parallel()
	n := newTestNode(t, 1)
	bootstrapFrom(n)
	n.set("controller.quorum.auto.join.enable=true")
	n.format(asStandalone)
	n.start()
	n.awaitCaughtUp()
	client := n.ControllerClient(n.member)
	defer client.Close()
	requestAfter := func(change func(*voterRecord)) kmsg.Request {
		v := n.controller().newVoterRecord()
		change(v)
		return v.request(t.Context(), client)
	}

	if req := requestAfter(func(*voterRecord) {}); req != nil {
		t.Errorf("an entry that is up to date causes %+v", req)
	}
	req := requestAfter(func(v *voterRecord) { v.want.ID = 2 })
	if add, ok := req.(*kmsg.AddRaftVoterRequest); !ok || add.VoterID != 2 || len(add.Listeners) != 1 {
		t.Errorf("a missing entry causes %+v", req)
	}
	req = requestAfter(func(v *voterRecord) { v.want.Endpoints[0].Port++ })
	if update, ok := req.(*kmsg.UpdateRaftVoterRequest); !ok || update.Listeners[0].Port != n.controller().registration.Listeners[0].Port+1 {
		t.Errorf("a new port causes %+v", req)
	}
	req = requestAfter(func(v *voterRecord) { v.want.DirectoryID = earlierDisk })
	if remove, ok := req.(*kmsg.RemoveRaftVoterRequest); !ok || remove.VoterDirectoryID != n.Dirs[0].ID() {
		t.Fatalf("the entry of another disk causes %+v", req)
	}
	// The controller refuses to remove the last voter, and the caller must learn that.
	expectError(t, n.controller().newVoterRecord().send(t.Context(), client, req), "VOTER_NOT_FOUND", "Cannot remove voter")
}

func TestLocatorFindsAVoterAmongTheBootstrapServers(t *testing.T) {
	t.Parallel()
	n, moved := newTestNode(t, 1), newTestNode(t, 2)
	bootstrapFrom(n, moved)
	n.format(asJoining)
	moved.format(asJoining)
	n.start()
	moved.start()
	// Their recorded address now belongs to node 1, and node 3 does not run.
	recorded := []raftlog.Voter{{ID: 2, Endpoint: n.port.String()}, {ID: 3, Endpoint: n.port.String()}}
	l := locator{controllerRole: n.controller()}
	l.search(t.Context(), recorded)
	got := l.voters.located.Load().apply(recorded)
	if got[0].Endpoint != moved.port.String() || got[1].Endpoint != n.port.String() {
		t.Errorf("the voters are at %v, want the first at %s and the second unchanged", got, moved.port)
	}
}
