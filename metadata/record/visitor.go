package record

import "github.com/klamm/klamm/protocol"

// visitor is one pass over a record's fields: writing, reading or printing. A record describes its
// layout once, in walk, so the three passes cannot disagree. Only reading modifies the fields.
//
// The names are those of Kafka's schemas, for the printing pass.
type visitor interface {
	bool(name string, p *bool)
	int8(name string, p *int8)
	int16(name string, p *int16)
	uint16(name string, p *uint16)
	int32(name string, p *int32)
	int64(name string, p *int64)
	float64(name string, p *float64)
	uuid(name string, p *protocol.UUID)
	string(name string, p *string)
	nullableString(name string, p **string)
	bytes(name string, p *[]byte)
	strings(name string, p *[]string)
	nodes(name string, p *[]protocol.NodeID)
	uuids(name string, p *[]protocol.UUID)
	// array visits a list of n structs, and calls each with every index. When reading, it first
	// calls grow to add each element. It is used through list.
	array(name string, n int, grow func(), each func(i int))
	// structure visits a struct inside a struct.
	structure(name string, walk func())
	// tag visits a tagged field (KIP-482). It is written only if set reports that it differs from
	// its default. Reading calls field after the fixed fields, and only if the tag is present.
	tag(number uint32, set bool, field func())
	// tagValue is tag for a field that value can visit. It needs no closure, which matters for the
	// records of partitions, of which there are millions.
	tagValue(number uint32, set bool, name string, p any)
	// cause visits the cause, right before end. It needs no closure, because every record has one.
	cause(p *string)
	// end closes a struct, and writes or reads its tagged fields.
	end()
}

// value visits the field that p points to.
func value(v visitor, name string, p any) {
	switch p := p.(type) {
	case *int8:
		v.int8(name, p)
	case *int32:
		v.int32(name, p)
	case *[]protocol.UUID:
		v.uuids(name, p)
	case *[]UncleanElection:
		list(v, name, p, func(e *UncleanElection) { e.walk(v) })
	default:
		v.nodes(name, p.(*[]protocol.NodeID))
	}
}

func list[T any](v visitor, name string, p *[]T, walk func(*T)) {
	v.array(name, len(*p), func() { *p = append(*p, *new(T)) }, func(i int) { walk(&(*p)[i]) })
}
