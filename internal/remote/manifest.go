package remote

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

const formatVersion = 1

// Manifest lists the remote records of a partition. It is never modified once it is shared.
type Manifest struct {
	ID    ID     `json:"id"`
	Topic string `json:"topic"`
	// The segments hold the offsets from LogStartOffset up to End (exclusive), without a gap.
	LogStartOffset int64                `json:"logStartOffset"`
	End            int64                `json:"end"`
	Epochs         []storage.EpochEntry `json:"epochs"`
	// LastEpoch is at least the leader epoch of every record below End, expired ones included.
	LastEpoch protocol.LeaderEpoch `json:"lastEpoch"`
	// Released is the offset below which remote records were given up when tiering was turned off.
	Released int64 `json:"released,omitempty"`
	// FirstEpoch is the leader epoch of the first manifest from which this one descends, or 0 if that
	// is unknown. A leader uploads segments only after a commit, so those of earlier epochs belong to
	// a manifest that the bucket has lost.
	FirstEpoch protocol.LeaderEpoch `json:"firstEpoch,omitempty"`
	// NextUpload is the lowest N of ID.Epoch that a later manifest can add.
	NextUpload int64 `json:"nextUpload"`
	// MetadataOffset is what the writer's broker had applied of the metadata log, or 0 if that is unknown.
	MetadataOffset int64 `json:"metadataOffset,omitempty"`
	// MetadataEpoch is the controller epoch of the record at MetadataOffset, or 0 if that is unknown.
	MetadataEpoch protocol.ControllerEpoch `json:"metadataEpoch,omitempty"`
	// Pages store the first segments. In memory, Segments has those too.
	Pages    []Page    `json:"pages,omitempty"`
	Segments []Segment `json:"segments"`
	// Abandoned segments hold records that a leader has overwritten after an unclean election. They
	// may be the last copy, so they stay until the log start offset has passed them, or a leader
	// with their history reclaims them.
	Abandoned []Segment `json:"abandoned,omitempty"`
}

// Segment is one upload.
type Segment struct {
	// The object may have further offsets, which do not count.
	Base  int64 `json:"base"`
	End   int64 `json:"end"`
	Bytes int64 `json:"bytes"`
	// MaxTimestampMs is −1 if no record has a timestamp. Retention then uses UploadedMs.
	MaxTimestampMs int64 `json:"maxTimestampMs"`
	UploadedMs     int64 `json:"uploadedMs"`
	Log            ID    `json:"log"`
	Meta           ID    `json:"meta"`
	// IndexBytes is the position of the producer snapshot in the .meta object.
	IndexBytes int64 `json:"indexBytes"`
	// Restored is set if the batches come from a backup. Origin is the folder that has their objects
	// until they are copied.
	Restored bool   `json:"restored,omitempty"`
	Origin   string `json:"origin,omitempty"`
}

// LogName returns the key of the batches within the partition.
func (s Segment) LogName() string { return s.Log.objectName(s.Base, "log") }

// MetaName returns the key of the index within the partition.
func (s Segment) MetaName() string { return s.Meta.objectName(s.Base, "meta") }

// Page is an object with the entries of pageSegments segments.
type Page struct {
	ID   ID    `json:"id"`
	Base int64 `json:"base"`
	End  int64 `json:"end"`
}

func (p Page) name() string { return p.ID.objectName(p.Base, "page") }

// A manifest itself holds at most twice pageSegments entries.
const pageSegments = 128

// From returns the segments that end above an offset.
func (m *Manifest) From(offset int64) []Segment {
	return slices.Clip(m.Segments[sort.Search(len(m.Segments), func(i int) bool { return m.Segments[i].End > offset }):])
}

// Between returns the segments that overlap the offsets from up to to (exclusive).
func (m *Manifest) Between(from, to int64) []Segment {
	later := m.From(from)
	return slices.Clip(later[:sort.Search(len(later), func(i int) bool { return later[i].Base >= to })])
}

// Bytes returns the size of the segments.
func (m *Manifest) Bytes() (total int64) {
	for _, s := range m.Segments {
		total += s.Bytes
	}
	return total
}

// Names returns the partition's own objects that the manifest refers to, by their keys within it.
func (m *Manifest) Names() map[string]bool {
	names := make(map[string]bool)
	for _, s := range slices.Concat(m.Segments, m.Abandoned) {
		if !s.IsBorrowed() {
			names[s.LogName()], names[s.MetaName()] = true, true
		}
	}
	for _, p := range m.Pages {
		names[p.name()] = true
	}
	return names
}

// unpaged returns the segments that no page stores.
func (m *Manifest) unpaged() []Segment {
	if len(m.Pages) == 0 {
		return m.Segments
	}
	return m.From(m.Pages[len(m.Pages)-1].End)
}

// validate checks a manifest with all its segments.
func (m *Manifest) validate() error {
	next := m.LogStartOffset
	for i, s := range m.Segments {
		if s.Base < 0 || s.Base > next || (i > 0 && s.Base < next) || s.End <= next || s.Bytes <= 0 || s.IndexBytes <= 0 {
			return fmt.Errorf("segment %s is empty or does not continue at offset %d", s.LogName(), next)
		}
		next = s.End
	}
	if m.LogStartOffset < 0 || next != m.End {
		return fmt.Errorf("the segments reach from offset %d to %d, not to %d", m.LogStartOffset, next, m.End)
	}
	previous := storage.EpochEntry{Epoch: -1, Start: -1}
	for _, e := range m.Epochs {
		if e.Epoch <= previous.Epoch || e.Start <= previous.Start {
			return errors.New("the leader epochs do not increase")
		}
		previous = e
	}
	return nil
}

// envelope is the JSON of a manifest or a page. The CRC covers the bytes of Content.
type envelope struct {
	Version int             `json:"version"`
	CRC32C  uint32          `json:"crc32c"`
	Content json.RawMessage `json:"content"`
}

func encode[T Manifest | []Segment](value T) []byte {
	content, _ := json.Marshal(value) // neither call can fail with these types
	data, _ := json.Marshal(envelope{formatVersion, objectstore.CRC32C(0, content), content})
	return append(data, '\n')
}

func decode[T Manifest | []Segment](data []byte, value *T) error {
	if err := CheckJSON(data); err != nil {
		return err
	}
	var e envelope
	if err := json.Unmarshal(data, &e); err != nil {
		return err
	}
	if err := checkFormat(e.Version, e.CRC32C, e.Content); err != nil {
		return err
	}
	return json.Unmarshal(e.Content, value)
}

func checkFormat(version int, stored uint32, data []byte) error {
	if version != formatVersion {
		return fmt.Errorf("its format version is %d, but this release reads only %d", version, formatVersion)
	}
	if crc := objectstore.CRC32C(0, data); crc != stored {
		return fmt.Errorf("its CRC is %08x, not %08x", crc, stored)
	}
	return nil
}
