package decode

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/klamm/klamm/cmd/internal/jsontree"
)

type avroKind uint8

// The primitive kinds come first.
const (
	avroNull avroKind = iota
	avroBoolean
	avroInt
	avroLong
	avroFloat
	avroDouble
	avroBytes
	avroString
	avroRecord
	avroEnum
	avroFixed
	avroArray
	avroMap
	avroUnion
)

var avroKindNames = [...]string{"null", "boolean", "int", "long", "float", "double", "bytes", "string", "record", "enum", "fixed", "array", "map", "union"}

// avroType is a schema. Types may refer to each other in a cycle.
type avroType struct {
	kind     avroKind
	name     avroName    // of a record, enum or fixed
	fields   []avroField // of a record
	symbols  []string    // of an enum
	size     int         // of a fixed
	items    *avroType   // of an array or map
	branches []*avroType // of a union

	logical          string // empty unless it fits the kind
	precision, scale int    // of a decimal

	shapeOnce sync.Once
	shape     [sha256.Size]byte // of a record; see fieldShape
}

type avroName struct{ namespace, short string }

func (n avroName) full() string { return strings.TrimPrefix(n.namespace+"."+n.short, ".") }

// resolveName splits a full name, or puts a short one into the namespace.
func resolveName(name, namespace string) avroName {
	if i := strings.LastIndexByte(name, '.'); i >= 0 {
		return avroName{name[:i], name[i+1:]}
	}
	return avroName{namespace, name}
}

type avroField struct {
	name     string
	of       *avroType
	fallback *jsontree.Value // the default, which is checked only when it is used
}

const (
	// maxSchemaValues limits the JSON values of a schema and its references. A field has three or more.
	maxSchemaValues = 150_000
	// avroSchemaValueBytes is the memory of one such value, with its share of the types.
	avroSchemaValueBytes = 200
)

// compileAvro checks no more of a schema than the binary encoding depends on. Registries accept
// names and defaults that the specification forbids.
func compileAvro(text string, references []reference) (*schema, error) {
	p := avroParser{named: make(map[avroName]*avroType), times: timeFields{}}
	for _, ref := range references {
		if _, err := p.parseText(ref.text); err != nil {
			return nil, fmt.Errorf("%s: %w", ref.name, err)
		}
	}
	t, err := p.parseText(text)
	if err != nil {
		return nil, err
	}
	return &schema{
		format:    "Avro",
		name:      cmp.Or(t.name.full(), avroKindNames[t.kind]),
		timeUnits: p.times,
		decode:    t.decode,
		encoder:   t.encoder,
		bytes:     p.values * avroSchemaValueBytes,
	}, nil
}

type avroParser struct {
	named  map[avroName]*avroType
	values int
	times  timeFields
}

func (p *avroParser) parseText(text string) (*avroType, error) {
	v, err := jsontree.Parse(text, maxSchemaValues-p.values)
	if err != nil {
		return nil, fmt.Errorf("read the schema: %w", err)
	}
	p.values += countValues(v)
	p.times.collect(v)
	return p.parse(v, "")
}

func countValues(v *jsontree.Value) int {
	count := 1
	for _, item := range v.Items {
		count += countValues(item)
	}
	return count
}

func (p *avroParser) parse(v *jsontree.Value, namespace string) (*avroType, error) {
	switch {
	case v == nil:
		return nil, errors.New("the schema lacks a type")
	case v.Kind == jsontree.String:
		return p.lookUp(v.Text, namespace)
	case v.Kind == jsontree.Object:
		return p.parseObject(v, namespace)
	case v.Kind != jsontree.Array:
		return nil, fmt.Errorf("the schema has %s in place of a type", v.Brief())
	}
	union := &avroType{kind: avroUnion}
	for _, item := range v.Items {
		branch, err := p.parse(item, namespace)
		if err != nil {
			return nil, err
		}
		union.branches = append(union.branches, branch)
	}
	return union, nil
}

func (p *avroParser) lookUp(name, namespace string) (*avroType, error) {
	if kind := slices.Index(avroKindNames[:avroRecord], name); kind >= 0 {
		return &avroType{kind: avroKind(kind)}, nil
	}
	for _, in := range []string{namespace, ""} {
		if t := p.named[resolveName(name, in)]; t != nil {
			return t, nil
		}
	}
	return nil, fmt.Errorf("the schema does not define the type %q", name)
}

func (p *avroParser) parseObject(v *jsontree.Value, namespace string) (t *avroType, err error) {
	switch kind := v.MemberText("type"); kind {
	case "record", "error":
		t = p.define(avroRecord, v, namespace)
		err = p.parseFields(t, v.Member("fields"))
	case "enum":
		t = p.define(avroEnum, v, namespace)
		if symbols := v.Member("symbols"); symbols != nil {
			for _, symbol := range symbols.Items {
				t.symbols = append(t.symbols, symbol.Text)
			}
		}
	case "fixed":
		t = p.define(avroFixed, v, namespace)
		if t.size = wholeMember(v, "size", -1); t.size < 0 {
			return nil, fmt.Errorf("the fixed type %q has no valid size", t.name.short)
		}
		t.setLogical(v)
	case "array":
		t = &avroType{kind: avroArray}
		t.items, err = p.parse(v.Member("items"), namespace)
	case "map":
		t = &avroType{kind: avroMap}
		t.items, err = p.parse(v.Member("values"), namespace)
	default:
		t, err = p.parse(v.Member("type"), namespace)
		if err == nil && t.kind < avroRecord && kind != "" {
			t.setLogical(v)
		}
	}
	return t, err
}

func (p *avroParser) define(kind avroKind, v *jsontree.Value, namespace string) *avroType {
	if own := v.Member("namespace"); own != nil && own.Kind == jsontree.String {
		namespace = own.Text
	}
	t := &avroType{kind: kind, name: resolveName(v.MemberText("name"), namespace)}
	p.named[t.name] = t
	return t
}

func (p *avroParser) parseFields(record *avroType, fields *jsontree.Value) error {
	if fields == nil || fields.Kind != jsontree.Array {
		return fmt.Errorf("the record %q has no list of fields", record.name.short)
	}
	for _, field := range fields.Items {
		of, err := p.parse(field.Member("type"), record.name.namespace)
		if err != nil {
			return err
		}
		record.fields = append(record.fields, avroField{field.MemberText("name"), of, field.Member("default")})
	}
	return nil
}

// wholeMember reads a number, which may be in quotes. It returns −1 for one that is invalid.
func wholeMember(v *jsontree.Value, name string, missing int) int {
	member := v.Member(name)
	if member == nil {
		return missing
	}
	n, err := strconv.ParseInt(strings.Trim(member.Source, `"`), 10, 32)
	if err != nil {
		return -1
	}
	return int(n)
}
