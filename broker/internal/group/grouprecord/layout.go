package grouprecord

import (
	"reflect"
	"strconv"
	"strings"
	"sync"
)

// field is how one field of a struct is encoded.
type field struct {
	name     string // in Kafka's JSON
	tagged   bool
	tag      uint32
	fallback int64 // of an omitted integer
}

// layouts caches the []field of each struct's reflect.Type.
var layouts sync.Map

func layoutOf(t reflect.Type) []field {
	if fields, ok := layouts.Load(t); ok {
		return fields.([]field)
	}
	fields := make([]field, t.NumField())
	for i := range fields {
		f, name := &fields[i], t.Field(i).Name
		f.name = strings.ToLower(name[:1]) + strings.ReplaceAll(name[1:], "ID", "Id")
		for option := range strings.SplitSeq(t.Field(i).Tag.Get("kafka"), ",") {
			key, text, _ := strings.Cut(option, "=")
			number, _ := strconv.ParseInt(text, 10, 64)
			switch key {
			case "tag":
				f.tagged, f.tag = true, uint32(number)
			case "default":
				f.fallback = number
			}
		}
	}
	layouts.Store(t, fields)
	return fields
}

// omits reports whether a value is left out. Kafka writes a null struct in a tagged field.
func (f *field) omits(v reflect.Value) bool {
	switch {
	case !f.tagged, v.Kind() == reflect.Pointer:
		return false
	case v.Kind() == reflect.Slice:
		return v.Len() == 0
	}
	return v.Int() == f.fallback
}
