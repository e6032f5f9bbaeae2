package scratch

import (
	"os"
	"testing"
)

func TestOnlyPathsInAListedDirectoryAreScratch(t *testing.T) {
	remove := Add("/tmp/node/")
	for path, want := range map[string]bool{
		"/tmp/node": true, "/tmp/node/t-0/0.log": true, "/tmp/node2": false, "/tmp": false, "/tmp/node/../kept": false, "node": false,
	} {
		if Contains(path) != want {
			t.Errorf("%s: want %v", path, want)
		}
	}
	remove()
	remove()
	if Contains("/tmp/node") {
		t.Error("a removed directory is still listed")
	}
}

// The sync of a closed file fails, which shows whether it was attempted.
func TestSyncIsSkippedOnlyInAListedDirectory(t *testing.T) {
	dir := t.TempDir()
	f, err := os.Open(dir)
	if err != nil || f.Close() != nil {
		t.Fatal(err)
	}
	if Sync(f) == nil {
		t.Error("an ordinary directory was not synced")
	}
	defer Add(dir)()
	if err := Sync(f); err != nil {
		t.Error(err)
	}
}
