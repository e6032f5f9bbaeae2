package storage

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"testing"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/vfs"
)

func legacyMessage(magic byte, codec batch.Codec, offset, timestamp int64, value []byte) []byte {
	be, body := binary.BigEndian, []byte{magic, byte(codec)}
	if magic == 1 {
		body = be.AppendUint64(body, uint64(timestamp))
	}
	body = append(be.AppendUint32(be.AppendUint32(body, math.MaxUint32), uint32(len(value))), value...)
	frame := be.AppendUint32(be.AppendUint64(nil, uint64(offset)), uint32(4+len(body)))
	return append(be.AppendUint32(frame, crc32.ChecksumIEEE(body)), body...)
}

// legacySet returns five messages from an offset on. Their timestamps are 1000 + offset.
func legacySet(t testing.TB, magic byte, codec batch.Codec, first int64) []byte {
	var set []byte
	for offset := first; offset < first+5; offset++ {
		stored := offset
		if magic == 1 && codec != batch.CodecNone {
			stored -= first
		}
		set = append(set, legacyMessage(magic, batch.CodecNone, stored, 1000+offset, fmt.Append(nil, offset))...)
	}
	if codec == batch.CodecNone {
		return set
	}
	set, err := batch.Compress(codec, codec.DefaultLevel(), nil, set)
	check(t, err)
	if magic == 0 && codec == batch.CodecLZ4 {
		set[6]++ // Kafka wrote a wrong header checksum
	}
	return legacyMessage(magic, codec, first+4, 1004+first, set)
}

func TestLegacyMessages(t *testing.T) {
	for magic := range byte(2) {
		for codec := range batch.CodecZstd {
			t.Run(fmt.Sprintf("magic %d %s", magic, codec), func(t *testing.T) {
				mem, opts := vfs.NewMem(), smallOptions()
				check(t, mem.Mkdir("/t-0"))
				check(t, writeFile(mem, "/t-0/"+segment.FileName(0, segment.LogSuffix), append(legacySet(t, magic, codec, 0), legacySet(t, magic, codec, 5)...)))
				leader := openTest(t, mem, "/t-0", opts)
				if r := appendTest(t, leader, record(t, "10"), 0); r.FirstOffset != 10 {
					t.Fatalf("recovery ended the log at %d", r.FirstOffset)
				}
				follower := openTest(t, mem, "/copy-0", opts)
				for follower.LEO() < leader.LEO() {
					whole, err := batch.WholeStored(entryAt(t, leader, follower.LEO()))
					check(t, err)
					_, err = follower.AppendAsFollower(whole)
					check(t, err)
				}
				if !bytes.Equal(readFile(t, mem, leader.file(0, segment.LogSuffix)), readFile(t, mem, follower.file(0, segment.LogSuffix))) {
					t.Error("the follower's segment differs")
				}
				check(t, follower.Roll())
				check(t, follower.Close())
				opts.Clean = true
				checkLegacyLog(t, leader, magic)
				checkLegacyLog(t, openTest(t, mem, "/copy-0", opts), magic)
			})
		}
	}
}

func entryAt(t *testing.T, l *Log, offset int64) []byte {
	slice, err := l.Read(offset, 1, math.MaxInt64, true)
	check(t, err)
	defer slice.Release()
	data, err := slice.Bytes()
	check(t, err)
	return data
}

func checkLegacyLog(t *testing.T, l *Log, magic byte) {
	for offset := range int64(11) {
		b, _, err := batch.Upconvert(entryAt(t, l, offset))
		check(t, err)
		got := map[int64]string{}
		check(t, b.Each(func(r batch.Record) error {
			got[b.BaseOffset()+int64(r.OffsetDelta)] = string(r.Value)
			return nil
		}))
		if got[offset] != fmt.Sprint(offset) {
			t.Errorf("read at %d: %v", offset, got)
		}
		want := offset
		if magic == 0 {
			want = 10 // the first record with a timestamp
		}
		if found, _, err := l.OffsetForTimestamp(1000 + offset); err != nil || found.Offset != want {
			t.Errorf("lookup of %d: %+v, %v", 1000+offset, found, err)
		}
	}
}

func FuzzLegacyMessage(f *testing.F) {
	f.Add(byte(0), legacySet(f, 0, batch.CodecNone, 0))
	f.Add(byte(1), legacySet(f, 1, batch.CodecNone, 0))
	f.Fuzz(func(t *testing.T, magic byte, data []byte) {
		compressed, err := batch.Compress(batch.CodecSnappy, 0, nil, data)
		check(t, err)
		for _, message := range [][]byte{data, legacyMessage(magic%2, batch.CodecSnappy, 4, 0, compressed), legacyMessage(magic%2, batch.CodecLZ4, 4, 0, data)} {
			if b, _, err := batch.Upconvert(message); err == nil && batch.Batch(message).Magic() < 2 {
				check(t, b.Each(func(batch.Record) error { return nil }))
			}
		}
	})
}
