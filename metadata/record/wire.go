package record

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// The encoding is Kafka's flexible one (KIP-482), big-endian:
//
//	string, bytes  unsigned varint length + 1 (0 = null), then the bytes
//	array          unsigned varint length + 1 (0 = null), then the elements
//	tagged fields  unsigned varint count, then per field in rising order:
//	               unsigned varint number, unsigned varint size, then the value

// writer appends to buf.
type writer struct {
	buf        []byte
	tags       []taggedValue // of the struct that is being written
	tagBytes   []byte        // holds the values of the record's tags
	causeField string        // the cause of the record that is about to end
	longest    int           // length of the longest string so far
}

type taggedValue struct {
	number uint32
	value  []byte
}

func (w *writer) bool(_ string, p *bool) {
	if *p {
		w.buf = append(w.buf, 1)
	} else {
		w.buf = append(w.buf, 0)
	}
}

func (w *writer) int8(_ string, p *int8)     { w.buf = append(w.buf, byte(*p)) }
func (w *writer) int16(_ string, p *int16)   { w.buf = binary.BigEndian.AppendUint16(w.buf, uint16(*p)) }
func (w *writer) uint16(_ string, p *uint16) { w.buf = binary.BigEndian.AppendUint16(w.buf, *p) }
func (w *writer) int32(_ string, p *int32)   { w.buf = binary.BigEndian.AppendUint32(w.buf, uint32(*p)) }

func (w *writer) int64(_ string, p *int64) { w.buf = binary.BigEndian.AppendUint64(w.buf, uint64(*p)) }

func (w *writer) float64(_ string, p *float64) {
	w.buf = binary.BigEndian.AppendUint64(w.buf, math.Float64bits(*p))
}
func (w *writer) uuid(_ string, p *protocol.UUID) { w.buf = append(w.buf, p[:]...) }

func (w *writer) uvarint(v uint64) { w.buf = binary.AppendUvarint(w.buf, v) }

func (w *writer) string(_ string, p *string) {
	w.longest = max(w.longest, len(*p))
	w.uvarint(uint64(len(*p)) + 1)
	w.buf = append(w.buf, *p...)
}

func (w *writer) nullableString(name string, p **string) {
	if *p == nil {
		w.uvarint(0)
		return
	}
	w.string(name, *p)
}

func (w *writer) bytes(_ string, p *[]byte) {
	w.uvarint(uint64(len(*p)) + 1)
	w.buf = append(w.buf, *p...)
}

func (w *writer) strings(name string, p *[]string) {
	w.uvarint(uint64(len(*p)) + 1)
	for i := range *p {
		w.string(name, &(*p)[i])
	}
}

func (w *writer) nodes(_ string, p *[]protocol.NodeID) {
	w.uvarint(uint64(len(*p)) + 1)
	for _, id := range *p {
		w.buf = binary.BigEndian.AppendUint32(w.buf, uint32(id))
	}
}

func (w *writer) uuids(_ string, p *[]protocol.UUID) {
	w.uvarint(uint64(len(*p)) + 1)
	for i := range *p {
		w.buf = append(w.buf, (*p)[i][:]...)
	}
}

func (w *writer) array(_ string, n int, _ func(), each func(i int)) {
	w.uvarint(uint64(n) + 1)
	outer := w.tags
	for i := range n {
		w.tags = nil
		each(i)
	}
	w.tags = outer
}

func (w *writer) structure(_ string, walk func()) {
	outer := w.tags
	w.tags = nil
	walk()
	w.tags = outer
}

func (w *writer) tag(number uint32, set bool, field func()) {
	if !set {
		return
	}
	outer, start := w.buf, len(w.tagBytes)
	w.buf, w.tagBytes = w.tagBytes, nil // a tag within the field must not use the same bytes
	field()
	w.tags = append(w.tags, taggedValue{number, w.buf[start:]})
	w.buf, w.tagBytes = outer, w.buf
}

func (w *writer) tagValue(number uint32, set bool, name string, p any) {
	w.tag(number, set, func() { value(w, name, p) })
}

func (w *writer) end() {
	slices.SortFunc(w.tags, func(a, b taggedValue) int { return int(a.number) - int(b.number) })
	count := len(w.tags)
	if w.causeField != "" {
		count++
	}
	w.uvarint(uint64(count))
	for _, t := range w.tags {
		w.uvarint(uint64(t.number))
		w.uvarint(uint64(len(t.value)))
		w.buf = append(w.buf, t.value...)
	}
	if w.causeField == "" {
		return
	}
	// The cause has the highest tag number, so it comes last.
	var length [binary.MaxVarintLen64]byte
	size := binary.PutUvarint(length[:], uint64(len(w.causeField))+1) + len(w.causeField)
	w.uvarint(wire.Cause)
	w.uvarint(uint64(size))
	w.string("cause", &w.causeField)
	w.causeField = ""
}

func (w *writer) cause(p *string) { w.causeField = *p }

// reader reads fields from buf. After the first invalid field, err is set and all fields read as
// zero. The results do not alias buf.
type reader struct {
	buf        []byte
	at         int
	err        error
	tags       []taggedField // of the struct that is being read
	causeField *string       // the destination for the cause of the record that is about to end
	// space is the initial storage for tags. It has room for those of a PartitionChange.
	space [10]taggedField
	// lastCause is shared by the consecutive records that repeat it.
	lastCause string
}

func newReader(buf []byte) *reader {
	return new(reader).reset(buf)
}

// reset lets a reader start over with buf.
func (r *reader) reset(buf []byte) *reader {
	r.buf, r.at, r.err, r.tags, r.causeField = buf, 0, nil, r.space[:0], nil
	return r
}

type taggedField struct {
	number uint32
	read   func() // nil for a field of tagValue
	name   string
	p      any
}

func (r *reader) fail(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf("byte %d: "+format, append([]any{r.at}, args...)...)
	}
}

// take returns the next n bytes without copying, or nil if fewer are left.
func (r *reader) take(name string, n int) []byte {
	if r.err != nil {
		return nil
	}
	if n > len(r.buf)-r.at {
		r.fail("%s takes %d bytes, %d are left", name, n, len(r.buf)-r.at)
		return nil
	}
	p := r.buf[r.at : r.at+n]
	r.at += n
	return p
}

// uvarint reads an unsigned varint of at most 31 bits: lengths, numbers, counts.
func (r *reader) uvarint(name string) int {
	if r.err != nil {
		return 0
	}
	v, n := binary.Uvarint(r.buf[r.at:])
	if n <= 0 || v > math.MaxInt32 {
		r.fail("%s is not an unsigned varint of 31 bits", name)
		return 0
	}
	r.at += n
	return int(v)
}

// length reads the length of a string or array whose elements take at least size bytes each, or −1
// for null. It rejects a length that the remaining bytes cannot hold, so a false length causes no
// allocation.
func (r *reader) length(name string, size int) int {
	n := r.uvarint(name) - 1
	if n > (len(r.buf)-r.at)/size {
		r.fail("%s claims %d elements, %d bytes are left", name, n, len(r.buf)-r.at)
	}
	if r.err != nil {
		return -1
	}
	return n
}

func (r *reader) bool(name string, p *bool) {
	if b := r.take(name, 1); b != nil {
		*p = b[0] != 0
	}
}

func (r *reader) int8(name string, p *int8) {
	if b := r.take(name, 1); b != nil {
		*p = int8(b[0])
	}
}

func (r *reader) int16(name string, p *int16) {
	if b := r.take(name, 2); b != nil {
		*p = int16(binary.BigEndian.Uint16(b))
	}
}

func (r *reader) uint16(name string, p *uint16) {
	if b := r.take(name, 2); b != nil {
		*p = binary.BigEndian.Uint16(b)
	}
}

func (r *reader) int32(name string, p *int32) {
	if b := r.take(name, 4); b != nil {
		*p = int32(binary.BigEndian.Uint32(b))
	}
}

func (r *reader) int64(name string, p *int64) {
	if b := r.take(name, 8); b != nil {
		*p = int64(binary.BigEndian.Uint64(b))
	}
}

func (r *reader) float64(name string, p *float64) {
	if b := r.take(name, 8); b != nil {
		*p = math.Float64frombits(binary.BigEndian.Uint64(b))
	}
}

func (r *reader) uuid(name string, p *protocol.UUID) {
	if b := r.take(name, len(p)); b != nil {
		*p = protocol.UUID(b)
	}
}

func (r *reader) string(name string, p *string) {
	n := r.length(name, 1)
	if n < 0 {
		r.fail("%s is null", name)
		return
	}
	*p = string(r.take(name, n))
}

func (r *reader) nullableString(name string, p **string) {
	*p = nil
	if n := r.length(name, 1); n >= 0 {
		s := string(r.take(name, n))
		*p = &s
	}
}

func (r *reader) bytes(name string, p *[]byte) {
	n := r.length(name, 1)
	if n < 0 {
		r.fail("%s is null", name)
		return
	}
	*p = append([]byte{}, r.take(name, n)...)
}

func (r *reader) strings(name string, p *[]string) {
	n := r.length(name, 1)
	if n < 0 {
		r.fail("%s is null", name)
		return
	}
	*p = []string{}
	for range n {
		var s string
		r.string(name, &s)
		*p = append(*p, s)
	}
}

// nodes reads null as nil. In fields that may not be null, nil and empty are equivalent.
func (r *reader) nodes(name string, p *[]protocol.NodeID) {
	*p = nil
	n := r.length(name, 4)
	if n < 0 {
		return
	}
	b := r.take(name, 4*n)
	ids := make([]protocol.NodeID, n)
	for i := range ids {
		ids[i] = protocol.NodeID(binary.BigEndian.Uint32(b[4*i:]))
	}
	*p = ids
}

// uuids reads null as nil, as nodes does.
func (r *reader) uuids(name string, p *[]protocol.UUID) {
	*p = nil
	n := r.length(name, len(protocol.UUID{}))
	if n < 0 {
		return
	}
	ids := make([]protocol.UUID, n)
	for i := range ids {
		r.uuid(name, &ids[i])
	}
	*p = ids
}

func (r *reader) array(name string, _ int, grow func(), each func(i int)) {
	n := r.length(name, 1)
	outer := r.tags
	for i := 0; i < n && r.err == nil; i++ {
		r.tags = nil
		grow()
		each(i)
	}
	r.tags = outer
}

func (r *reader) structure(_ string, walk func()) {
	outer := r.tags
	r.tags = nil
	walk()
	r.tags = outer
}

func (r *reader) tag(number uint32, _ bool, field func()) {
	r.tags = append(r.tags, taggedField{number: number, read: field})
}

func (r *reader) tagValue(number uint32, _ bool, name string, p any) {
	r.tags = append(r.tags, taggedField{number: number, name: name, p: p})
}

func (r *reader) cause(p *string) { r.causeField = p }

// end reads the tagged fields. It skips unknown ones, which by definition do not matter to older
// readers.
func (r *reader) end() {
	for range r.uvarint("the number of tagged fields") {
		number := r.uvarint("the number of a tagged field")
		size := r.uvarint("the size of a tagged field")
		if r.err != nil {
			return
		}
		if size > len(r.buf)-r.at {
			r.fail("tagged field %d takes %d bytes, %d are left", number, size, len(r.buf)-r.at)
			return
		}
		r.readTag(uint32(number), size)
	}
}

// readTag reads one tagged field, and does not read past its end.
func (r *reader) readTag(number uint32, size int) {
	whole, end := r.buf, r.at+size
	known := slices.IndexFunc(r.tags, func(t taggedField) bool { return t.number == number })
	isCause := number == wire.Cause && r.causeField != nil
	if known < 0 && !isCause {
		r.at = end
		return
	}
	r.buf = whole[:end]
	if isCause {
		r.readCause()
	} else if t := r.tags[known]; t.read != nil {
		t.read()
	} else {
		value(r, t.name, t.p)
	}
	if r.err == nil && r.at != end {
		r.fail("%d bytes are left of tagged field %d", end-r.at, number)
	}
	r.buf = whole
}

func (r *reader) readCause() {
	n := r.length("cause", 1)
	if n < 0 {
		r.fail("cause is null")
		return
	}
	if text := r.take("cause", n); string(text) != r.lastCause {
		r.lastCause = string(text)
	}
	*r.causeField = r.lastCause
}
