package segment

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"path/filepath"

	"github.com/klamm/klamm/internal/base/reuse"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// Damage is a position in a log file that holds no valid batch.
type Damage struct {
	Path     string
	Position int64
	Reason   string
}

// Error names the file and the position.
func (d *Damage) Error() string {
	return fmt.Sprintf("%s: byte %d: %s", d.Path, d.Position, d.Reason)
}

// Unwrap returns the error code for a fetch.
func (d *Damage) Unwrap() error { return protocol.ErrCorruptMessage }

// IsDamage reports whether err is about a file's content rather than I/O.
func IsDamage(err error) bool {
	if err == nil {
		return false
	}
	var d *Damage
	return errors.As(err, &d)
}

// Scanner reads the batches of a log file through a buffer. It checks their framing, and
// optionally their CRCs.
type Scanner struct {
	File     io.ReaderAt
	Dir      string
	Base     int64
	suffix   string // of the name; "" = N.log
	Position int64  // of the batch that Next returns
	End      int64  // of the bytes that count
	CheckCRC bool

	Buffer []byte
	at     int64  // position of Buffer in the file
	whole  bool   // the last batch was returned with its records
	header []byte // of a batch that does not fit the buffer
}

// crcStart is the position of the first byte that a batch's CRC covers.
const crcStart = 21

// ScanBuffers are for reading a log from end to end.
var ScanBuffers = reuse.Pool{New: func() any { return new([ScanSize]byte) }}

// ScanSize is the size of the buffers in ScanBuffers.
const ScanSize = 128 << 10

// Next returns the batch at Position and moves past it. The result is valid until the next
// call, and is only the header unless CheckCRC is set and the batch fits the buffer. Next
// returns io.EOF at the end and a *Damage for an invalid batch.
func (s *Scanner) Next() (batch.Batch, error) {
	if s.Position >= s.End {
		return nil, io.EOF
	}
	header, err := s.Bytes(s.Position, batch.MinStoredSize)
	if err != nil {
		return nil, err
	}
	if batch.Batch(header).IsLegacy() {
		return s.nextLegacy(batch.LegacyHeader(header))
	}
	if header, err = s.Bytes(s.Position, batch.HeaderSize); err != nil {
		return nil, err
	}
	b := batch.Batch(header)
	size := int64(b.Size())
	switch {
	case b.Magic() != 2:
		return nil, s.damage("magic is %d, not 2", b.Magic())
	case size < batch.HeaderSize:
		return nil, s.damage("length %d is too small for a batch", size-batch.FrameSize)
	case s.Position+size > s.End:
		return nil, s.damage("a batch of %d bytes does not fit the %d that follow", size, s.End-s.Position)
	case b.LastOffsetDelta() < 0 || b.BaseOffset() < 0:
		return nil, s.damage("offsets %d + %d are negative", b.BaseOffset(), b.LastOffsetDelta())
	}
	if s.whole = s.CheckCRC && size <= int64(cap(s.Buffer)); s.whole {
		if header, err = s.Bytes(s.Position, int(size)); err != nil {
			return nil, err
		}
		b = header
	}
	if s.CheckCRC {
		if b, err = s.checkedCRC(b, size); err != nil {
			return nil, err
		}
	}
	s.Position += size
	return b, nil
}

// nextLegacy moves past a message of magic 0 or 1 and returns its header. It always
// checks the CRC, because zeros and batches with a corrupt magic look the same otherwise.
func (s *Scanner) nextLegacy(header batch.Batch) (batch.Batch, error) {
	size := int64(header.Size())
	if size < batch.MinStoredSize || s.Position+size > s.End || header.LastOffset() < 0 || header.LastOffset() == math.MaxInt64 {
		return nil, s.damage("magic is %d, but offset %d or size %d is invalid for such a message", header.Magic(), header.LastOffset(), size)
	}
	crc, err := s.checksum(crc32.IEEETable, batch.LegacyCRCStart, size)
	if err != nil {
		return nil, err
	}
	if crc != header.CRC() {
		return nil, s.damage("magic is %d and the stored CRC is %08x, but the computed CRC is %08x", header.Magic(), header.CRC(), crc)
	}
	s.whole = false
	s.Position += size
	return header, nil
}

// checksum returns the CRC of a range of the bytes of the batch at position.
func (s *Scanner) checksum(table *crc32.Table, from, to int64) (uint32, error) {
	var crc uint32
	for from < to {
		p, err := s.Bytes(s.Position+from, int(min(to-from, int64(cap(s.Buffer)))))
		if err != nil {
			return 0, err
		}
		crc = crc32.Update(crc, table, p)
		from += int64(len(p))
	}
	return crc, nil
}

// Since passes the bytes from a position up to Position to each, in parts.
func (s *Scanner) Since(position int64, each func([]byte)) error {
	for position < s.Position {
		n := min(s.Position-position, int64(cap(s.Buffer)))
		data, err := s.Bytes(position, int(n))
		if err != nil {
			return err
		}
		each(data[:n])
		position += n
	}
	return nil
}

// Bytes returns n bytes of the file, which fit the buffer.
func (s *Scanner) Bytes(position int64, n int) ([]byte, error) {
	if position >= s.at && position+int64(n) <= s.at+int64(len(s.Buffer)) {
		return s.Buffer[position-s.at:][:n], nil
	}
	if position+int64(n) > s.End {
		return nil, s.damage("%d bytes are left, too few for a batch", s.End-position)
	}
	want := min(int64(cap(s.Buffer)), s.End-position)
	s.Buffer = s.Buffer[:want]
	got, err := s.File.ReadAt(s.Buffer, position)
	s.at, s.Buffer = position, s.Buffer[:got]
	if got < n {
		if err == nil || errors.Is(err, io.EOF) {
			return nil, s.damage("unexpected end of file")
		}
		return nil, fmt.Errorf("read %s at %d: %w", s.Path(), position, err)
	}
	return s.Buffer[:n], nil
}

// checkedCRC verifies a batch's CRC. It returns the batch, or its header if it is not whole.
func (s *Scanner) checkedCRC(b batch.Batch, size int64) (batch.Batch, error) {
	crc := uint32(0)
	if s.whole {
		crc = b.ComputeCRC()
	} else {
		s.header = append(s.header[:0], b...)
		b = s.header
		var err error
		if crc, err = s.checksum(crc32.MakeTable(crc32.Castagnoli), crcStart, size); err != nil {
			return nil, err
		}
	}
	if crc != b.CRC() {
		return nil, s.damage("stored CRC is %08x, but the computed CRC is %08x", b.CRC(), crc)
	}
	return b, nil
}

// Path returns the file's path. It is built on demand, because only errors need it.
func (s *Scanner) Path() string {
	suffix := s.suffix
	if suffix == "" {
		suffix = LogSuffix
	}
	return filepath.Join(s.Dir, FileName(s.Base, suffix))
}

func (s *Scanner) damage(format string, args ...any) error {
	return &Damage{Path: s.Path(), Position: s.Position, Reason: fmt.Sprintf(format, args...)}
}

// Records returns the batch that Next has just returned, with its records. A message
// of magic 0 or 1 is converted to magic 2.
func (s *Scanner) Records(b batch.Batch) (batch.Batch, error) {
	if s.whole {
		return b, nil
	}
	all := make([]byte, b.Size())
	if n, err := s.File.ReadAt(all, s.Position-int64(len(all))); n < len(all) {
		return nil, fmt.Errorf("read %s at %d: %w", s.Path(), s.Position-int64(len(all)), err)
	}
	converted, _, err := batch.Upconvert(all)
	if err != nil {
		return nil, &Damage{s.Path(), s.Position - int64(len(all)), err.Error()}
	}
	return converted, nil
}

// withMarker returns the batch that Next has just returned, whole if it is a control batch.
func (s *Scanner) withMarker(b batch.Batch) (batch.Batch, error) {
	switch {
	case !b.IsControl():
		return b, nil
	case b.Size() <= cap(s.Buffer):
		return s.Bytes(s.Position-int64(b.Size()), b.Size())
	}
	return s.Records(b)
}

// Jump moves to the batch that an index entry names. If that batch is not there, it reports
// false and keeps its position, so a wrong index only makes a read slower.
func (s *Scanner) Jump(e Entry) (bool, error) {
	if e.Value < 0 || e.Value >= s.End {
		return false, nil
	}
	from := s.Position
	s.Position = e.Value
	b, err := s.Next()
	switch {
	case err == nil && b.LastOffset() == s.Base+e.Key:
		s.Position = e.Value
		return true, nil
	case err == nil || IsDamage(err):
		s.Position = from
		return false, nil
	}
	return false, err
}
