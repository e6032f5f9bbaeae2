package server

import (
	"encoding/binary"
	"reflect"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// shape describes the size of a decoded request or of a response.
type shape struct {
	entries       int64 // of all arrays
	fixedBytes    int64 // numbers, UUIDs and length prefixes, as encoded
	stringBytes   int64
	opaqueBytes   int64 // of byte fields and unknown tagged fields, which kmsg does not copy
	opaqueFields  int64 // their number; even an empty one refers to the decoded buffer
	taggedFields  int64 // unknown ones
	taggedStructs int64 // with unknown tagged fields, which kmsg keeps in a map
	longestString int
}

// encodedBytes estimates the size on the wire, with the fields of all versions.
func (s *shape) encodedBytes() int64 { return s.fixedBytes + s.stringBytes + s.opaqueBytes }

// message is what kmsg.Request and kmsg.Response have in common.
type message interface{ Key() int16 }

// measure walks a message. It stops early once the encoded size exceeds limit: a
// response may refer to one large value many times.
func measure(m message, limit int64) shape {
	var s shape
	v := reflect.ValueOf(m)
	l, ok := layouts.Load(v.Type())
	if !ok {
		l, _ = layouts.LoadOrStore(v.Type(), newLayout(v.Type()))
	}
	s.add(v, l.(*layout), limit)
	return s
}

// layouts caches the *layout of each message's reflect.Type.
var layouts sync.Map

// layout says which parts of a type vary in size, so that a walk visits only those.
type layout struct {
	kind   reflect.Kind // Invalid for a type of fixed size, Map for kmsg.Tags
	fixed  int64
	index  int       // as a field of its struct
	elem   *layout   // of a pointer, or of a slice other than []byte
	fields []*layout // of a struct, those that vary
}

const (
	lengthPrefixBytes = 4
	// tagHeaderBytes is the most that a tagged field's key and length take.
	tagHeaderBytes = 2 * binary.MaxVarintLen32
)

func newLayout(t reflect.Type) *layout {
	l := &layout{kind: t.Kind()}
	switch {
	case t == reflect.TypeFor[kmsg.Tags]():
		l.kind, l.fixed = reflect.Map, 1
	case l.kind == reflect.String, t == reflect.TypeFor[[]byte]():
		l.fixed = lengthPrefixBytes
	case l.kind == reflect.Slice, l.kind == reflect.Pointer:
		l.fixed, l.elem = lengthPrefixBytes, newLayout(t.Elem())
	case l.kind == reflect.Struct:
		for i := range t.NumField() {
			if !t.Field(i).IsExported() {
				continue
			}
			field := newLayout(t.Field(i).Type)
			field.index = i
			l.fixed += field.fixed
			if field.kind != reflect.Invalid {
				l.fields = append(l.fields, field)
			}
		}
	default:
		l.kind, l.fixed = reflect.Invalid, int64(t.Size())
	}
	return l
}

// add counts the variable part of v. The caller has counted l.fixed.
func (s *shape) add(v reflect.Value, l *layout, limit int64) {
	switch l.kind {
	case reflect.String:
		s.stringBytes += int64(v.Len())
		s.longestString = max(s.longestString, v.Len())
	case reflect.Map:
		if !v.IsZero() {
			s.addTags(v.Addr().Interface().(*kmsg.Tags))
		}
	case reflect.Pointer:
		if !v.IsNil() {
			s.fixedBytes += l.elem.fixed
			s.add(v.Elem(), l.elem, limit)
		}
	case reflect.Struct:
		for _, field := range l.fields {
			s.add(v.Field(field.index), field, limit)
		}
	case reflect.Slice:
		n := v.Len()
		if l.elem == nil {
			if !v.IsNil() {
				s.opaqueFields++
				s.opaqueBytes += int64(n)
			}
			return
		}
		s.entries += int64(n)
		s.fixedBytes += int64(n) * l.elem.fixed
		for i := 0; i < n && l.elem.kind != reflect.Invalid && s.encodedBytes() <= limit; i++ {
			s.add(v.Index(i), l.elem, limit)
		}
	}
}

func (s *shape) addTags(tags *kmsg.Tags) {
	n := int64(tags.Len())
	s.taggedStructs++
	s.taggedFields += n
	s.opaqueFields += n
	s.fixedBytes += lengthPrefixBytes + n*tagHeaderBytes
	tags.Each(func(_ uint32, value []byte) { s.opaqueBytes += int64(len(value)) })
}
