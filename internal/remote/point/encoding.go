package point

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/klauspost/compress/gzip"

	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
)

const formatVersion = 1

// document is a point or a page. It is stored as JSON in gzip, which has a checksum.
type document[T Point | []Extent] struct {
	Version int `json:"version"`
	Content *T  `json:"content"`
}

func encode[T Point | []Extent](value *T) ([]byte, error) {
	// None of these calls can fail with their arguments.
	text, _ := json.Marshal(document[T]{formatVersion, value})
	if err := remote.CheckJSON(text); err != nil {
		return nil, fmt.Errorf("a recovery point of %d bytes is too large for this broker; give all brokers more memory, or exclude topics from the backup", len(text))
	}
	var out bytes.Buffer
	w, _ := gzip.NewWriterLevel(&out, gzip.BestSpeed)
	_, _ = w.Write(text)
	_ = w.Close()
	return out.Bytes(), nil
}

// ErrVersion means that a later release has written the object.
var ErrVersion = errors.New("the format is unknown")

// inflate allocates only the size that the gzip trailer states, which the reader then checks.
func inflate(data []byte) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	size := int64(binary.LittleEndian.Uint32(data[len(data)-4:]))
	if err := remote.CheckSize(size); err != nil {
		return nil, err
	}
	text := make([]byte, size)
	if _, err := io.ReadFull(r, text); err != nil {
		return nil, err
	}
	if n, err := r.Read(make([]byte, 1)); n > 0 || err != io.EOF {
		return nil, fmt.Errorf("it does not end after %d bytes, or fails its checksum", size)
	}
	return text, remote.CheckJSON(text)
}

func decode[T Point | []Extent](data []byte, value *T) error {
	data, err := inflate(data)
	if err != nil {
		return err
	}
	d := document[T]{Content: value}
	if err := json.Unmarshal(data, &d); d.Version == formatVersion || (d.Version == 0 && err != nil) {
		return err
	}
	return fmt.Errorf("%w: its version is %d, but this release reads only %d", ErrVersion, d.Version, formatVersion)
}

// invalid describes an object whose content cannot be used.
func invalid(key string, err error) error {
	if errors.Is(err, ErrVersion) {
		return fmt.Errorf("%s: %w", key, err)
	}
	return fmt.Errorf("%s: %w: %w", key, remote.ErrDamaged, err)
}

// Write stores a point, whose objects all exist.
func (b Backup) Write(ctx context.Context, p *Point) error {
	if err := p.validate(); err != nil {
		return fmt.Errorf("the next recovery point is invalid: %w", err)
	}
	data, err := encode(p)
	if err != nil {
		return err
	}
	return b.Store.Put(ctx, b.Key(p.ID), objectstore.Bytes(data))
}

// Read downloads a point.
func (b Backup) Read(ctx context.Context, id ID) (*Point, error) {
	data, err := remote.Download(ctx, b.Store, b.Key(id), 0, objectstore.ToEnd)
	if err != nil {
		return nil, err
	}
	p := new(Point)
	if err = decode(data, p); err == nil {
		err = p.validate()
	}
	if err == nil && p.ID != id {
		err = fmt.Errorf("it holds the point %s", p.ID)
	}
	if err != nil {
		return nil, invalid(b.Key(id), err)
	}
	return p, nil
}

// ReadCandidate is Read for a caller that takes an older point in place of a lost one. A point that is
// intact, but too large for this process, does not count as lost.
func (b Backup) ReadCandidate(ctx context.Context, id ID) (*Point, error) {
	p, err := b.Read(ctx, id)
	if errors.Is(err, remote.ErrTooLarge) {
		err = b.explainSize(ctx, id)
	}
	return p, err
}

// Newest returns the newest intact point, or an empty Point. It does not download known again. It fails
// with remote.ErrTooLarge if it lacks the memory for that point, whose holds an older one may not have.
func (b Backup) Newest(ctx context.Context, known *Point) (*Point, error) {
	for _, limit := range []int{1, 0} {
		listed, err := b.points(ctx, limit)
		if err != nil {
			return nil, err
		}
		for _, l := range listed {
			if l.ID == known.ID {
				return known, nil
			}
			if p, err := b.ReadCandidate(ctx, l.ID); !remote.IsLost(err) {
				return p, err
			}
		}
	}
	return new(Point), nil
}

// explainSize returns the error for a point that seems too large. It streams the object past the gzip
// checksum, because a changed byte can feign any size.
func (b Backup) explainSize(ctx context.Context, id ID) error {
	key := b.Key(id)
	body, err := b.Store.Get(ctx, key, 0, objectstore.ToEnd)
	if err != nil {
		return remote.WithKey(key, err)
	}
	defer body.Close()
	stored := &watchedReader{Reader: io.LimitReader(body, remote.MaxMetadataBytes)}
	var size int64
	text, err := gzip.NewReader(stored)
	if err == nil {
		size, err = io.Copy(io.Discard, io.LimitReader(text, remote.MaxMetadataBytes+1))
	}
	switch {
	case stored.err != nil:
		return remote.WithKey(key, stored.err)
	case err != nil:
		return invalid(key, err)
	case size > remote.MaxMetadataBytes:
		return invalid(key, errors.New("no broker writes so large a point"))
	}
	return fmt.Errorf("the recovery point %s needs more than the %d bytes that this process allows; %w, or else delete the object", key, remote.MetadataLimit(), remote.ErrTooLarge)
}

// watchedReader keeps the error of a response, so that a broken connection does not look like damage.
type watchedReader struct {
	io.Reader
	err error
}

func (r *watchedReader) Read(data []byte) (int, error) {
	n, err := r.Reader.Read(data)
	if err != nil && err != io.EOF {
		r.err = err
	}
	return n, err
}

// WritePage stores extents, none of which is a page, and returns the extent that stands for them.
func (b Backup) WritePage(ctx context.Context, name Object, extents []Extent) (Extent, error) {
	data, err := encode(&extents)
	if err != nil {
		return Extent{}, err
	}
	r, err := b.put(ctx, name, data)
	last := extents[len(extents)-1]
	return Extent{Range: r, Base: extents[0].Base, End: last.End, Epoch: last.Epoch, PagedBytes: Bytes(extents)}, err
}

// Expand returns the extents of a page that end above an offset. It returns any other extent as it is.
func (b Backup) Expand(ctx context.Context, e Extent, offset int64) (extents []Extent, _ error) {
	if !e.IsPage() {
		return []Extent{e}, nil
	}
	data, err := b.readAll(ctx, e.Range)
	if err != nil {
		return nil, err
	}
	if err = decode(data, &extents); err == nil {
		err = validateExtents(extents, e.Base, e.End)
	}
	if err == nil && slices.ContainsFunc(extents, Extent.IsPage) {
		err = errors.New("a page lists another page")
	}
	if err != nil {
		return nil, invalid(b.DataKey(e.Object), err)
	}
	return Above(extents, offset), nil
}
