package quorumstate

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// TestQuorumState uses the bytes that a Kafka 4.4 controller wrote.
func TestQuorumState(t *testing.T) {
	const kafka = `{"clusterId":"","leaderId":1,"leaderEpoch":1,"votedId":-1,"appliedOffset":0,"currentVoters":[{"voterId":1}],"data_version":0}`
	dir := t.TempDir()
	if _, ok, err := Read(vfs.OS(), dir); ok || err != nil {
		t.Errorf("without a file: %t, %v", ok, err)
	}
	if err := New(1, 1, []protocol.NodeID{1}).Write(vfs.OS(), dir); err != nil {
		t.Fatal(err)
	}
	raw, err := os.ReadFile(sidefile.QuorumState.Path(dir))
	if err != nil || string(raw) != kafka {
		t.Errorf("wrote %s, %v\nwant  %s", raw, err, kafka)
	}
	if left, _ := filepath.Glob(filepath.Join(dir, "*.tmp")); left != nil {
		t.Errorf("left behind: %v", left)
	}
	for _, tt := range []struct {
		text  string
		epoch protocol.ControllerEpoch
		bad   string
	}{
		{text: kafka, epoch: 1},
		{text: `{"leaderId":-1,"leaderEpoch":7,"votedId":3,"votedDirectoryId":"AAAAAAAAAAAAAAAAAAAAAA","data_version":1}`, epoch: 7},
		{text: strings.Replace(kafka, `"data_version":0`, `"data_version":99`, 1), bad: "unknown data_version 99"},
		{text: kafka[:40], bad: sidefile.QuorumState.Name + " is damaged"},
		{text: "", bad: sidefile.QuorumState.Name},
	} {
		if err := os.WriteFile(sidefile.QuorumState.Path(dir), []byte(tt.text), 0o600); err != nil {
			t.Fatal(err)
		}
		qs, _, err := Read(vfs.OS(), dir)
		switch {
		case tt.bad != "":
			if err == nil || !strings.Contains(err.Error(), tt.bad) || !strings.Contains(err.Error(), dir) {
				t.Errorf("%s: %v, want %q", tt.text, err, tt.bad)
			}
		case err != nil || qs.LeaderEpoch != tt.epoch:
			t.Errorf("%s: %+v, %v", tt.text, qs, err)
		}
	}
}

// FuzzQuorumState reads arbitrary quorum-state files. An accepted file survives a round trip.
func FuzzQuorumState(f *testing.F) {
	f.Add([]byte(`{"leaderId":1,"leaderEpoch":2,"votedId":-1,"appliedOffset":0,"currentVoters":[{"voterId":1}],"data_version":0}`))
	f.Add([]byte(`{"leaderId":-1,"leaderEpoch":0,"votedId":3,"votedDirectoryId":"AAAAAAAAAAAAAAAAAAAAAA","data_version":1}`))
	f.Add([]byte(`{"data_version":99}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		dir := t.TempDir()
		if err := os.WriteFile(sidefile.QuorumState.Path(dir), data, 0o600); err != nil {
			t.Fatal(err)
		}
		state, ok, err := Read(vfs.OS(), dir)
		if err != nil || !ok {
			return
		}
		if err := state.Write(vfs.OS(), dir); err != nil {
			t.Fatal(err)
		}
		again, ok, err := Read(vfs.OS(), dir)
		if err != nil || !ok || !again.equal(state) {
			t.Fatalf("%+v was written and read as %+v, %v", state, again, err)
		}
	})
}

func (qs State) equal(other State) bool {
	a, errA := qs.encode()
	b, errB := other.encode()
	return errA == nil && errB == nil && slices.Equal(a, b)
}
