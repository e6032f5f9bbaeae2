package point

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/memstore"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

func newBackup() Backup { return Backup{remote.Cluster{Store: memstore.New(), ID: protocol.UUID{1}}} }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func (b Backup) set(t testing.TB, key string, data []byte) {
	if err := b.Store.Put(t.Context(), key, objectstore.Bytes(data)); err != nil {
		t.Fatal(err)
	}
}

func (b Backup) write(t testing.TB, p *Point) *Point {
	if err := b.Write(t.Context(), p); err != nil {
		t.Fatal(err)
	}
	return p
}

// extent stores one batch for each offset, whose value is the offset and a padding.
func (b Backup) extent(t testing.TB, name Object, base, end int64, padding int) Extent {
	var data []byte
	for offset := base; offset < end; offset++ {
		builder := batch.NewBuilder(batch.Options{BaseOffset: offset})
		builder.Append(batch.Record{Value: append(fmt.Append(nil, offset), make([]byte, padding)...)})
		data = append(data, must(builder.Build())...)
	}
	return Extent{Range: must(b.put(t.Context(), name, data)), Base: base, End: end, Epoch: 2}
}

// values reads the first partition.
func (b Backup) values(t testing.TB, topic *Topic, from int64) (text string, err error) {
	err = b.Batches(t.Context(), topic, 0, from, func(b batch.Batch) error {
		return b.Each(func(r batch.Record) error {
			text += strings.TrimRight(string(r.Value), "\x00") + " "
			return nil
		})
	})
	return text, err
}

// writeSample writes the contents of testdata/v1.
func writeSample(t testing.TB, b Backup) *Point {
	delta := imagetest.Delta(t, metadata.Empty(),
		&record.FeatureLevel{Name: feature.MetadataVersion, Level: 30},
		&record.Topic{Name: "orders", TopicID: protocol.UUID{2}},
		&record.Config{ResourceType: metadata.ResourceTopic, ResourceName: "orders", Name: "retention.ms", Value: new("5")},
		&record.Config{ResourceType: metadata.ResourceBroker, ResourceName: "1", Name: "listener.name.x.ssl.key.password", Value: new("HUSH")},
		&record.DelegationToken{TokenID: "HUSH"},
	)
	page := must(b.WritePage(t.Context(), NewObject(1000, 7, 3), []Extent{b.extent(t, NewObject(1000, 7, 1), 0, 3, 0), b.extent(t, NewObject(1000, 7, 2), 3, 5, 0)}))
	tail := b.extent(t, NewObject(2000, 7, 4), 5, 7, 0)
	b.set(t, b.DataKey(tail.Object), append([]byte("other"), must(b.readAll(t.Context(), tail.Range))...))
	tail.Position, tail.Shared, tail.Level = 5, true, 1
	return b.write(t, &Point{
		ID: ID{2000, 1000, 1, false}, ClusterID: "cluster", AtomicMs: 1000, SettledMs: 1500, KeepFromMs: 500, Committing: []int64{4, 9},
		Flaws: []Flaw{{"orders", "orders-1: it has no leader"}}, Holds: []Hold{{PointMs: 500, SinceMs: 1000, Vanished: true, Topic: "gone", TopicID: protocol.UUID{4}.String()}},
		Metadata: must(b.WriteMetadata(t.Context(), NewObject(2000, 7, 5), delta.Apply(40, 3, 1900))),
		Topics: []Topic{
			{ID: protocol.UUID{2}.String(), Name: "orders", Partitions: []Partition{
				{Start: 1, From: 1, End: 7, Extents: []Extent{page, tail}, CopiedMs: 1000},
				{Start: 12, From: 40, End: 40, Manifest: &remote.ID{Epoch: 3, N: 2}, ManifestBytes: 390, Behind: true},
			}},
			{ID: protocol.UUID{3}.String(), Name: "scratch", Excluded: true, Partitions: []Partition{{Start: 8, From: 8, End: 8}}},
		},
	})
}

// golden returns the backup that every later release must read, and its objects.
func golden(t testing.TB) (Backup, map[string][]byte) {
	b, dir, objects := newBackup(), os.DirFS("testdata/v1"), make(map[string][]byte)
	for _, key := range must(fs.Glob(dir, "*/backup/*/*")) {
		objects[key] = must(fs.ReadFile(dir, key))
		b.set(t, key, objects[key])
	}
	return b, objects
}

func TestFormatVersion1(t *testing.T) {
	stored, _ := golden(t)
	fresh := newBackup()
	want := writeSample(t, fresh)
	for _, b := range []Backup{fresh, stored} {
		p := must(b.Newest(t.Context(), new(Point)))
		for from, want := range map[int64]string{0: "1 2 3 4 5 6 ", 4: "4 5 6 ", 7: ""} {
			if got, err := b.values(t, &p.Topics[0], from); got != want || err != nil {
				t.Errorf("from offset %d: %q, %v", from, got, err)
			}
		}
		img := must(b.Image(t.Context(), p))
		if value, _ := img.Config(metadata.Resource{Type: metadata.ResourceTopic, Name: "orders"}, "retention.ms"); value != "5" || img.Offset() != 40 {
			t.Errorf("retention.ms is %q at offset %d", value, img.Offset())
		}
		if bytes.Contains(must(b.Checkpoint(t.Context(), p)), []byte("HUSH")) || len(p.Metadata.Omitted) != 2 {
			t.Errorf("the metadata has secrets, or omits only %q", p.Metadata.Omitted)
		}
		// The bytes of these two depend on their encoders.
		p.Metadata.Range, p.Topics[0].Partitions[0].Extents[0].Range = want.Metadata.Range, want.Topics[0].Partitions[0].Extents[0].Range
		if !reflect.DeepEqual(p, want) {
			t.Errorf("got  %+v\nwant %+v", p, want)
		}
	}
}

func TestDamageNamesItsObject(t *testing.T) {
	b, objects := golden(t)
	for key, data := range objects {
		changed := slices.Clone(data)
		changed[len(data)/2]++
		for _, damaged := range [][]byte{changed, data[:len(data)-1]} {
			b.set(t, key, damaged)
			p, err := b.Read(t.Context(), ID{2000, 1000, 1, false})
			if err == nil {
				_, err = b.Image(t.Context(), p)
			}
			if err == nil {
				_, err = b.values(t, &p.Topics[0], 0)
			}
			if !remote.IsLost(err) || !strings.Contains(err.Error(), key) {
				t.Errorf("%s: %v", key, err)
			}
		}
		b.set(t, key, data)
	}
}

func zipped(text []byte) []byte {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	must(w.Write(text))
	must(0, w.Close())
	return out.Bytes()
}

func TestNewestSkipsDamageButNotALaterVersion(t *testing.T) {
	b, _ := golden(t)
	b.set(t, b.Key(ID{TimeMs: 3000}), []byte("damaged"))
	if p, err := b.Newest(t.Context(), new(Point)); err != nil || p.ID.TimeMs != 2000 {
		t.Errorf("got %+v: %v", p, err)
	}
	b.set(t, b.Key(ID{TimeMs: 4000}), zipped([]byte(`{"version":2,"content":[]}`)))
	if _, err := b.Newest(t.Context(), new(Point)); !errors.Is(err, ErrVersion) {
		t.Errorf("got %v", err)
	}
}

func TestHugePointsAreRefusedWithinTheMemory(t *testing.T) {
	const limit = 1 << 20
	remote.SetMetadataLimit(limit)
	defer remote.SetMetadataLimit(0)
	spaces, small := zipped(bytes.Repeat([]byte(" "), 16*limit)), zipped([]byte("{}"))
	passesChecksum := map[string]bool{"many partitions": true, "spaces": true}
	for name, data := range map[string][]byte{
		"many partitions": zipped([]byte(`{"version":1,"content":{"topics":[{"partitions":[{}` + strings.Repeat(",{}", limit/4) + `]}]}}`)),
		"spaces":          spaces,
		"a false size":    append(spaces[:len(spaces)-4:len(spaces)-4], 1, 0, 0, 0),
		"a huge size":     append(small[:len(small)-1:len(small)-1], 1),
		"extended":        append(zipped([]byte("{}")), make([]byte, 16*limit)...),
	} {
		b, _ := golden(t)
		b.set(t, b.Key(ID{TimeMs: 3000}), data)
		var before, between, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := b.Read(t.Context(), ID{TimeMs: 3000})
		runtime.ReadMemStats(&between)
		p, newestErr := b.Newest(t.Context(), new(Point))
		runtime.ReadMemStats(&after)
		if allocated := between.TotalAlloc - before.TotalAlloc; !errors.Is(err, remote.ErrDamaged) || allocated > 6*limit {
			t.Errorf("%s: got %v after allocating %d bytes", name, err, allocated)
		}
		// Newest reads a damaged point once for each of its two listings.
		if allocated := after.TotalAlloc - between.TotalAlloc; allocated > 2*6*limit {
			t.Errorf("%s: the search for the newest point has allocated %d bytes", name, allocated)
		}
		if passesChecksum[name] {
			if !errors.Is(newestErr, remote.ErrTooLarge) || remote.IsLost(newestErr) {
				t.Errorf("%s: got %+v: %v, want a refusal", name, p, newestErr)
			}
		} else if newestErr != nil || p.ID.TimeMs != 2000 {
			t.Errorf("%s: got %+v: %v, want the point before it", name, p, newestErr)
		}
	}
}

func TestBatchesCanSpanBlocks(t *testing.T) {
	b := newBackup()
	topic := &Topic{Partitions: []Partition{{End: 3, Extents: []Extent{b.extent(t, NewObject(1, 1, 1), 0, 3, BlockBytes*5/4)}}}}
	if got, err := b.values(t, topic, 0); got != "0 1 2 " || err != nil {
		t.Errorf("got %q: %v", got, err)
	}
}

func FuzzPoint(f *testing.F) {
	b, objects := golden(f)
	id := ID{2000, 1000, 1, false}
	var text bytes.Buffer
	must(text.ReadFrom(must(gzip.NewReader(bytes.NewReader(objects[b.Key(id)])))))
	f.Add(text.Bytes(), id.String(), objects[b.DataKey(NewObject(1000, 7, 1))])
	f.Fuzz(func(t *testing.T, text []byte, name string, batches []byte) {
		if id, err := ParseID(name); err == nil && id.String() != name {
			t.Errorf("%q is read as %+v", name, id)
		}
		s := splitter{end: 3, each: func(batch.Batch) error { return nil }}
		if n, _ := s.split(batches); n > len(batches) {
			t.Errorf("%d of %d bytes are consumed", n, len(batches))
		}
		b.set(t, b.Key(id), zipped(text))
		if p, err := b.Read(t.Context(), id); err == nil && len(p.Topics) > 0 {
			if got, _ := b.values(t, &p.Topics[0], 0); !slices.IsSorted(strings.Fields(got)) {
				t.Errorf("got %q", got)
			}
		}
	})
}
