package storage

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/vfs"
)

// writeVariedLog writes a log with each kind of record, and returns its directory.
func writeVariedLog(t *testing.T) string {
	dir := filepath.Join(t.TempDir(), "t-0")
	opts := smallOptions()
	opts.Config.IndexIntervalBytes = 100
	l := openTest(t, vfs.OS(), dir, opts)
	appendAll := func(opts batch.Options, records ...batch.Record) {
		b := batch.NewBuilder(opts)
		for i, r := range records {
			r.Timestamp = testNow.UnixMilli() + int64(i)
			b.Append(r)
		}
		built, err := b.Build()
		check(t, err)
		_, err = l.AppendAsLeader(built, 1, AppendOptions{Verified: true})
		check(t, err)
	}
	appendAll(batch.Options{AppendTime: true},
		batch.Record{Key: []byte("tombstone")},
		batch.Record{Key: []byte{0xff}, Value: []byte("<\"a\" \x7f>")},
	)
	appendAll(batch.Options{Producer: producerOf(7), Transactional: true},
		batch.Record{Value: []byte("secret")},
		batch.Record{Key: []byte("k"), Value: []byte("encoded")},
	)
	_, err := l.AppendAsLeader(marker(t, 7, 0, 3, true), 1, AppendOptions{Coordinator: true})
	check(t, err)
	appendAll(batch.Options{Producer: producerOf(8), Transactional: true}, batch.Record{Value: []byte(`a "b" \c`)})
	check(t, l.Close())
	return dir
}

// TestDumpFormats runs testdata/dump/formats.txt. Its command is dump [json] [records] [file=NAME], where
// the named file is created with the input as its content.
func TestDumpFormats(t *testing.T) {
	dir := writeVariedLog(t)
	datadriven.RunTest(t, "testdata/dump/formats.txt", func(t *testing.T, d *datadriven.TestData) string {
		path, name := dir, ""
		if d.MaybeScanArgs(t, "file", &name) {
			path = filepath.Join(dir, name)
			check(t, os.WriteFile(path, []byte(d.Input), 0o600))
			defer os.Remove(path)
		}
		var out strings.Builder
		err := Dump(&out, path, DumpOptions{
			JSON:    d.HasArg("json"),
			Records: d.HasArg("records"),
			Secret:  func(topic string, value []byte) bool { return topic == "t" && string(value) == "secret" },
			Texts: map[string]func(key, value []byte) (string, string, bool){
				"t": func(_, value []byte) (string, string, bool) { return "its key", "decoded", string(value) == "encoded" },
			},
		})
		if err != nil {
			out.WriteString("error: " + err.Error())
		}
		return strings.NewReplacer(dir+"/", "", "\n\n", "\n.\n").Replace(out.String())
	})
}
