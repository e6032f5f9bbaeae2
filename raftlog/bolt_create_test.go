package raftlog

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyAnInterruptedCreationOfTheStoreIsRepeated(t *testing.T) {
	const firstSegment = "00000000000000000000.log"
	zeros := string(make([]byte, 4*os.Getpagesize()))
	for _, tt := range []struct {
		name  string
		files map[string]string
		opens bool
	}{
		{"a temporary file", map[string]string{"raft.db.tmp": zeros}, true},
		{"zeros", map[string]string{"raft.db": zeros, firstSegment: ""}, true},
		{"other bytes", map[string]string{"raft.db": zeros + "x"}, false},
		{"zeros after a start", map[string]string{"raft.db": zeros, "raft.mark": ""}, false},
		{"zeros after an election", map[string]string{"raft.db": zeros, "quorum-state": "{}"}, false},
		{"zeros beside records", map[string]string{"raft.db": zeros, firstSegment: "x"}, false},
		{"zeros beside a trimmed log", map[string]string{"raft.db": zeros, "00000000000000000007.log": ""}, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			for name, content := range tt.files {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := ReadStored(dir, SnapshotMeta{}, nil); err == nil || strings.Contains(err.Error(), "is damaged") == tt.opens {
				t.Errorf("ReadStored returned %v", err)
			}
			db, err := openBolt(dir)
			if err == nil {
				defer db.Close()
			}
			if (err == nil) != tt.opens {
				t.Errorf("openBolt returned %v", err)
			}
			if left, _ := filepath.Glob(filepath.Join(dir, "*.tmp")); left != nil {
				t.Errorf("%v is left", left)
			}
		})
	}
}
