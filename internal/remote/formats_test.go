package remote

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"reflect"
	"testing"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/storage"
)

// These are the contents of testdata/v1, which every later release must read.
var (
	goldenPage     = []Segment{{Base: 10, End: 30, Bytes: 300, MaxTimestampMs: 1700, UploadedMs: 1800, Log: ID{2, 0}, Meta: ID{3, 1}, IndexBytes: 100}}
	goldenManifest = Manifest{
		ID: ID{3, 2}, Topic: "orders", LogStartOffset: 12, End: 40, LastEpoch: 3, Released: 5, NextUpload: 4,
		Epochs:    []storage.EpochEntry{{Epoch: 2, Start: 12}, {Epoch: 3, Start: 30}},
		Pages:     []Page{{ID{3, 3}, 10, 30}},
		Segments:  []Segment{{Base: 30, End: 40, Bytes: 90, MaxTimestampMs: -1, UploadedMs: 1900, Log: ID{3, 2}, Meta: ID{3, 2}, IndexBytes: 42}},
		Abandoned: []Segment{{Base: 10, End: 35, Bytes: 300, MaxTimestampMs: 1700, UploadedMs: 1800, Log: ID{2, 0}, Meta: ID{2, 0}, IndexBytes: 100}},
	}
	goldenIndex = &Index{
		Blocks:  []Block{{10, 20, 1700, 0, 100, 0xabcdef01}, {20, 35, -1, 100, 200, 2}},
		Aborted: []producer.AbortedTxn{{ProducerID: 7, FirstOffset: 8, LastOffset: 50, LastStableOffset: 51}},
	}
)

func TestFormatVersion1(t *testing.T) {
	p := Partition{Store: memstore.New(), Prefix: "p/"}
	for name, written := range map[string][]byte{
		"manifests/9999999996-9999999997.json": encode(goldenManifest),
		"00000000000000000010.3-3.page":        encode(goldenPage),
		"00000000000000000010.3-1.meta":        producer.AppendSnapshot(goldenIndex.encode(), producer.NewState()),
	} {
		stored, err := os.ReadFile("testdata/v1/" + name)
		if err == nil {
			err = p.put(t.Context(), name, objectstore.Bytes(stored))
		}
		if err != nil || !bytes.Equal(written, stored) {
			t.Fatalf("%s is now written as %q: %v", name, written, err)
		}
	}
	want := goldenManifest
	want.Segments = []Segment{goldenPage[0], want.Segments[0]}
	if got, err := p.LoadCommitted(t.Context(), nil); err != nil || !reflect.DeepEqual(*got, want) {
		t.Errorf("manifest %+v: %v", got, err)
	}
	if got, err := p.ReadIndex(t.Context(), goldenPage[0]); err != nil || !reflect.DeepEqual(got, goldenIndex) {
		t.Errorf("index %+v: %v", got, err)
	}
	if got, err := p.ReadProducers(t.Context(), goldenPage[0]); err != nil || !bytes.Equal(got, producer.AppendSnapshot(nil, producer.NewState())) {
		t.Errorf("producers %x: %v", got, err)
	}
}

func TestEveryChangedByteIsRefused(t *testing.T) {
	for data, parse := range map[string]func([]byte) error{
		string(encode(goldenManifest)): func(data []byte) error { return decode(data, new(Manifest)) },
		string(goldenIndex.encode()):   func(data []byte) error { _, err := parseIndex(data); return err },
	} {
		for i := range len(data) {
			changed := []byte(data)
			if changed[i] ^= 2; parse(changed) == nil {
				t.Errorf("accepted a change of byte %d in %q", i, changed)
			}
		}
	}
}

func FuzzIndex(f *testing.F) {
	f.Add(goldenIndex.encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		if data = bytes.Clone(data); len(data) >= indexCRCEnd {
			binary.BigEndian.PutUint32(data[2:], objectstore.CRC32C(0, data[indexCRCEnd:]))
		}
		if x, err := parseIndex(data); err == nil && !bytes.Equal(x.encode(), data) {
			t.Errorf("%x is written back as %x", data, x.encode())
		}
	})
}

func FuzzManifest(f *testing.F) {
	f.Add([]byte(`{"id":{"epoch":0,"n":1},"logStartOffset":12,"end":40,"epochs":[{"epoch":0,"start":12}],"pages":[{"base":10,"end":30}],"segments":[{"base":30,"end":40,"bytes":1,"indexBytes":1}]}`), int64(31))
	f.Fuzz(func(t *testing.T, content []byte, offset int64) {
		p := Partition{Store: memstore.New(), Prefix: "p/"}
		data := fmt.Appendf(nil, `{"version":1,"crc32c":%d,"content":%s}`, objectstore.CRC32C(0, content), content)
		for name, data := range map[string][]byte{ID{0, 1}.ManifestName(): data, Page{Base: 10}.name(): encode(goldenPage)} {
			if err := p.put(t.Context(), name, objectstore.Bytes(data)); err != nil {
				t.Fatal(err)
			}
		}
		m, err := p.LoadCommitted(t.Context(), nil)
		if err == nil && m.LogStartOffset <= offset && offset < m.End && len(m.Between(offset, offset+1)) != 1 {
			t.Errorf("offset %d is not in exactly one segment of %+v", offset, m)
		}
	})
}

func FuzzNames(f *testing.F) {
	f.Add(goldenManifest.ID.ManifestName())
	f.Add(goldenPage[0].LogName())
	f.Fuzz(func(t *testing.T, name string) {
		id, isManifest := parseManifestName(name)
		if _, isUpload := parseObjectName(name); isManifest && (isUpload || id.ManifestName() != name) {
			t.Errorf("%q is read as the manifest %v", name, id)
		}
	})
}
