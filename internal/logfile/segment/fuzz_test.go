package segment

import (
	"testing"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/filecache"
	"github.com/klamm/klamm/internal/logfile/kafkafiles"
	"github.com/klamm/klamm/storage/vfs"
)

// A valid index gives positions inside the log, and a lookup finds
// what a search from the start finds.
func FuzzIndex(f *testing.F) {
	for _, name := range []string{"golden-0/00000000000000000018.index", "golden-0/00000000000000000018.timeindex"} {
		f.Add(kafkafiles.Read(f, name), name[len(name)-9:] == "timeindex", int64(1852), int64(20))
	}
	f.Fuzz(func(t *testing.T, data []byte, time bool, logSize, key int64) {
		size := OffsetEntrySize
		if time {
			size = TimeEntrySize
		}
		if CheckIndex(data, size, logSize) != nil {
			return
		}
		mem := vfs.NewMem()
		check(t, durable.WriteFile(mem, "/index", data))
		h, err := OpenHandle(filecache.New(mem, 1, zerolog.Nop()), "/index", false)
		check(t, err)
		defer h.Release()
		onDisk := Index{EntrySize: size, OnDisk: true}
		check(t, onDisk.Use(h))
		for _, c := range []Column{ByKey, ByValue} {
			want, found := Entry{}, false
			for at := 0; at < len(data); at += size {
				e := DecodeEntry(data[at : at+size])
				if !time && (e.Value < 0 || e.Value >= logSize) {
					t.Fatalf("entry %+v of a log of %d bytes is accepted", e, logSize)
				}
				if e.At(c) <= key {
					want, found = e, true
				}
			}
			for _, v := range []View{
				{EntrySize: size, Entries: len(data) / size, Heap: data},
				{EntrySize: size, Entries: onDisk.Entries, File: h},
			} {
				if got, ok, err := v.Floor(c, key); err != nil || ok != found || ok && got != want {
					t.Fatalf("lookup of %d: %+v, %t, %v; want %+v, %t", key, got, ok, err, want, found)
				}
			}
		}
	})
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
