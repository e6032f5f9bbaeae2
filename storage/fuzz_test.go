package storage

import (
	"bytes"
	"math"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/vfs"
)

// seedFiles adds Kafka's files of these names as seeds.
func seedFiles(f *testing.F, names ...string) {
	for _, name := range names {
		data, err := os.ReadFile(filepath.Join(kafkaClean, name))
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
}

func FuzzMetaProperties(f *testing.F) {
	seedFiles(f, metaPropertiesFile)
	f.Add([]byte("broker.id=3\nversion=0\n"))
	f.Add([]byte("! x\r\nnode.id : 1\nversion 1\ncluster\\u002eid = a\\\n  b\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		meta, err := parseMetaProperties(data)
		if err != nil || !plainText(meta.ClusterID) {
			return
		}
		again, err := parseMetaProperties(meta.format(MetaPlain, testNow))
		if meta.ClusterID != "" && (err != nil || again != meta) {
			t.Fatalf("%+v was written and read as %+v, %v", meta, again, err)
		}
	})
}

// plainText tells whether a value needs no escapes, as no id of a cluster does.
func plainText(s string) bool {
	for _, r := range s {
		if (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '_' && r != '-' {
			return false
		}
	}
	return true
}

func FuzzDirName(f *testing.F) {
	for _, name := range []string{"a-0", "a-b-12", "a-0.0123-delete", "a.b-1.x-stray", "x-0.y-delete-3", "lost+found", "-1", "a-", "remote-log-index-cache"} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		tp, kind := parseDirName(name)
		if kind != dirLog {
			return
		}
		if again, kind := parseDirName(tp.String()); kind != dirLog || again != tp {
			t.Fatalf("%q is %v, whose name is that of %v", name, tp, again)
		}
		retired := retiredDirName(tp, protocol.UUID{1}, deleteDirSuffix)
		if _, kind := parseDirName(retired); kind != dirDeleted || len(retired) > maxNameLength && len(tp.Topic) < 200 {
			t.Fatalf("%q is retired as %q", name, retired)
		}
	})
}

// Whatever bytes a segment's file holds, a start makes a log of it: what is
// whole is there, the next start finds the same, and it goes on.
func FuzzSegmentRecovery(f *testing.F) {
	seedFiles(f, "golden-0/00000000000000000018.log")
	var good []byte
	for range 3 {
		b := batch.NewBuilder(batch.Options{BaseOffset: int64(len(good)), Producer: &batch.Producer{ID: 1}})
		b.Append(batch.Record{Value: []byte("x")})
		built, err := b.Build()
		if err != nil {
			f.Fatal(err)
		}
		good = append(good, built...)
	}
	f.Add(good)
	f.Add(append(slices.Clone(good), good...))
	f.Add(append(slices.Clone(good[:100]), good...))
	f.Fuzz(func(t *testing.T, data []byte) {
		mem := vfs.NewMem()
		check(t, mem.Mkdir("/t-0"))
		check(t, writeFile(mem, firstLog, data))
		l := openTest(t, mem, "/t-0", smallOptions())
		batches, err := readAll(l, 0)
		if err != nil {
			t.Fatal(err)
		}
		size := int64(0)
		for _, b := range batches {
			size += int64(b.Size())
		}
		if size != l.Size() || !bytes.Equal(readFile(t, mem, firstLog), data[:size]) {
			t.Fatalf("%d bytes are read of %d", size, l.Size())
		}
		if _, _, err := l.OffsetForTimestamp(0); err != nil && protocol.CodeOf(err) == protocol.ErrKafkaStorageError {
			t.Fatal(err)
		}
		leo := l.LEO()
		if l = openTest(t, mem.Kill(), "/t-0", smallOptions()); l.LEO() != leo || l.Recovery().Cut {
			t.Fatalf("the next start finds an end at %d, not %d: %+v", l.LEO(), leo, l.Recovery())
		}
		if leo < math.MaxInt64-1 {
			appendTest(t, l, record(t, "x"), 1)
		}
	})
}
