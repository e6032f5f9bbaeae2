package storage

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/internal/logfile/metaversion"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

func TestMetaVersionChangesAndKeepsTheIdentity(t *testing.T) {
	fsys, dir, want := vfs.OS(), t.TempDir(), MetaProperties{ClusterID: "c", NodeID: 3, DirectoryID: protocol.UUID{1}}
	check(t, writeMeta(fsys, dir, want, plainVersion, testNow))
	for _, version := range []string{metaversion.Tiered, metaversion.Mirrored, metaversion.Managed, metaversion.Tiered, metaversion.Plain, metaversion.Mirrored, metaversion.Plain} {
		check(t, metaversion.Set(fsys, dir, version, testNow))
		text, err := vfs.ReadFile(fsys, dir+"/"+metaPropertiesFile)
		check(t, err)
		if got, err := ReadMetaProperties(fsys, dir); err != nil || got != want || !strings.Contains(string(text), "\nversion="+version+"\n") {
			t.Errorf("with version %s, the file is %q: %v", version, text, err)
		}
	}
}
