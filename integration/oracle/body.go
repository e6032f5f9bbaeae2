package main

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"
)

// A filler copies a YAML body into a kmsg request by field name.
type filler struct {
	now int64 // default timestamp of record batches
}

func (f filler) fillText(req kmsg.Request, text string) error {
	if strings.TrimSpace(text) == "" {
		return nil
	}
	var doc yaml.Node
	if err := yaml.Unmarshal([]byte(text), &doc); err != nil {
		return fmt.Errorf("body: %w", err)
	}
	return f.fill(reflect.ValueOf(req).Elem(), doc.Content[0], "")
}

func (f filler) fill(v reflect.Value, n *yaml.Node, name string) error {
	if v.Type() == reflect.TypeFor[kmsg.Tags]() {
		return fillTags(v.Addr().Interface().(*kmsg.Tags), n)
	}
	null := n.Kind == yaml.ScalarNode && n.Tag == "!!null" && n.Value != ""
	switch v.Kind() {
	case reflect.Struct:
		return f.fillStruct(v, n)
	case reflect.Pointer:
		if null {
			v.SetZero()
			return nil
		}
		v.Set(reflect.New(v.Type().Elem()))
		setDefaults(v.Elem())
		return f.fill(v.Elem(), n, name)
	case reflect.Slice:
		if null {
			v.SetZero()
			return nil
		}
		if v.Type().Elem().Kind() == reflect.Uint8 {
			b, err := f.bytes(n, name)
			v.SetBytes(b)
			return err
		}
		if n.Kind != yaml.SequenceNode {
			return fmt.Errorf("%s wants a list", name)
		}
		v.Set(reflect.MakeSlice(v.Type(), len(n.Content), len(n.Content)))
		for i, c := range n.Content {
			setDefaults(v.Index(i))
			if err := f.fill(v.Index(i), c, name); err != nil {
				return err
			}
		}
		return nil
	case reflect.Array:
		id, err := parseUUID(n.Value)
		v.Set(reflect.ValueOf(id))
		return err
	}
	return fillScalar(v, n.Value, name)
}

func (f filler) fillStruct(v reflect.Value, n *yaml.Node) error {
	if n.Kind != yaml.MappingNode {
		return fmt.Errorf("line %d: %s wants a map", n.Line, v.Type().Name())
	}
	for i := 0; i < len(n.Content); i += 2 {
		name := n.Content[i].Value
		fv := v.FieldByName(name)
		if !fv.IsValid() {
			return fmt.Errorf("%s has no field %s", v.Type().Name(), name)
		}
		if err := f.fill(fv, n.Content[i+1], name); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// bytes reads a bytes field: text, hex:..., record batches, or an embedded consumer protocol message.
func (f filler) bytes(n *yaml.Node, name string) ([]byte, error) {
	if n.Kind == yaml.ScalarNode {
		if h, ok := strings.CutPrefix(n.Value, "hex:"); ok {
			return parseHex(h)
		}
		return []byte(n.Value), nil
	}
	switch name {
	case "Metadata":
		m := kmsg.NewConsumerMemberMetadata()
		err := f.fill(reflect.ValueOf(&m).Elem(), n, name)
		return m.AppendTo(nil), err
	case "MemberAssignment":
		m := kmsg.NewConsumerMemberAssignment()
		err := f.fill(reflect.ValueOf(&m).Elem(), n, name)
		return m.AppendTo(nil), err
	}
	return buildBatches(n, f.now)
}

func fillScalar(v reflect.Value, text, name string) error {
	switch v.Kind() {
	case reflect.String:
		v.SetString(text)
	case reflect.Bool:
		v.SetBool(text == "true")
	case reflect.Float64:
		x, err := strconv.ParseFloat(text, 64)
		v.SetFloat(x)
		return err
	case reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		x, err := strconv.ParseInt(text, 0, v.Type().Bits())
		v.SetInt(x)
		return err
	case reflect.Uint16, reflect.Uint32:
		x, err := strconv.ParseUint(text, 0, v.Type().Bits())
		v.SetUint(x)
		return err
	default:
		return fmt.Errorf("%s: kind %s is not handled", name, v.Kind())
	}
	return nil
}

func fillTags(t *kmsg.Tags, n *yaml.Node) error {
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, err := strconv.ParseUint(n.Content[i].Value, 10, 32)
		if err != nil {
			return err
		}
		val, err := parseHex(strings.TrimPrefix(n.Content[i+1].Value, "hex:"))
		if err != nil {
			return err
		}
		t.Set(uint32(key), val)
	}
	return nil
}

func setDefaults(v reflect.Value) {
	if d, ok := v.Addr().Interface().(interface{ Default() }); ok {
		d.Default()
	}
}

func parseHex(s string) ([]byte, error) {
	return hex.DecodeString(strings.Join(strings.Fields(s), ""))
}

// parseUUID reads 32 hex digits, Kafka's 22 characters of base64, or "0" for the zero id.
func parseUUID(s string) (id [16]byte, err error) {
	var b []byte
	switch len(s) {
	case 32:
		b, err = hex.DecodeString(s)
	case 22:
		b, err = base64.RawURLEncoding.DecodeString(s)
	default:
		if s != "0" && s != "" {
			err = fmt.Errorf("%q is no uuid", s)
		}
	}
	copy(id[:], b)
	return id, err
}

func child(n *yaml.Node, key string) *yaml.Node {
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == key {
			return n.Content[i+1]
		}
	}
	return nil
}
