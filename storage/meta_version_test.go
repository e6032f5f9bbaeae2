package storage

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

func TestMetaVersionChangesAndKeepsTheIdentity(t *testing.T) {
	fsys, dir, want := vfs.OS(), t.TempDir(), MetaProperties{ClusterID: "c", NodeID: 3, DirectoryID: protocol.UUID{1}}
	check(t, writeMeta(fsys, dir, want, MetaPlain, testNow))
	for _, version := range []MetaVersion{MetaTiered, MetaMirrored, MetaManaged, MetaTiered, MetaPlain, MetaMirrored, MetaPlain} {
		check(t, SetMetaVersion(fsys, dir, version, testNow))
		text, err := vfs.ReadFile(fsys, dir+"/"+metaPropertiesFile)
		check(t, err)
		if got, err := ReadMetaProperties(fsys, dir); err != nil || got != want || !strings.Contains(string(text), "\nversion="+string(version)+"\n") {
			t.Errorf("with version %s, the file is %q: %v", version, text, err)
		}
	}
}
