package offline

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyALogWithoutRecordsOrVotesNeedsNoRaftStore(t *testing.T) {
	const first = "00000000000000000000.log"
	for _, test := range []struct {
		name, content string // of a file that is written after an empty first segment
		want          bool
	}{
		{"partition.metadata", "version: 0", false},
		{first, "a batch", true},
		{"00000000000000000007.log", "", true},
		{"00000000000000000007-0000000001.checkpoint", "a snapshot", true},
		{"quorum-state", "a vote", true},
		{"raft.mark", "", true},
	} {
		dir := t.TempDir()
		metadata := filepath.Join(dir, MetadataLogDir)
		if err := errors.Join(os.Mkdir(metadata, 0o755), os.WriteFile(filepath.Join(metadata, first), nil, 0o644),
			os.WriteFile(filepath.Join(metadata, test.name), []byte(test.content), 0o644)); err != nil {
			t.Fatal(err)
		}
		if got, err := lacksRaftStore(dir); got != test.want || err != nil {
			t.Errorf("with %s: got %v, %v, want %v", test.name, got, err, test.want)
		}
	}
}
