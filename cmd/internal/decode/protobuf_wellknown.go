package decode

import (
	"errors"
	"fmt"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// jsonForm says how the JSON mapping writes a message type.
type jsonForm uint8

const (
	objectForm  jsonForm = iota // an object with the fields
	wrapperForm                 // the value of the only field
	valueForm                   // the value of the field that is set
	stringForm                  // a string with a syntax of its own
	anyForm                     // the packed message, with the member @type
)

func formOf(of protoreflect.MessageDescriptor) jsonForm {
	name, wellKnown := strings.CutPrefix(string(of.FullName()), "google.protobuf.")
	if !wellKnown {
		return objectForm
	}
	switch name {
	case "Struct", "ListValue", "BoolValue", "StringValue", "BytesValue", "FloatValue", "DoubleValue",
		"Int32Value", "Int64Value", "UInt32Value", "UInt64Value":
		return wrapperForm
	case "Value":
		return valueForm
	case "Timestamp", "Duration", "FieldMask":
		return stringForm
	case "Any":
		return anyForm
	}
	return objectForm
}

// wellKnown prints a message whose JSON is not an object with its fields.
func (p *protobufPrinter) wellKnown(of protoreflect.MessageDescriptor, data []byte, runs []fieldRun) {
	switch form, fields := formOf(of), of.Fields(); {
	case form == stringForm:
		p.fail(p.viaLibrary(of, data))
	case form == wrapperForm && fields.Len() == 1:
		p.field(fields.Get(0), runs)
	case form == valueForm && len(runs) == 0:
		p.fail(errors.New("a google.protobuf.Value is empty"))
	case form == valueForm:
		p.field(runs[0].field, runs)
	case form == anyForm && fields.Len() == 2:
		url, content := cutRuns(runs, fields.Get(0))
		p.packedMessage(p.single(url).content, p.single(content).content)
	default:
		p.fail(fmt.Errorf("the schema has its own %s", of.FullName()))
	}
}

// viaLibrary lets protojson print a message that contains no others.
func (p *protobufPrinter) viaLibrary(of protoreflect.MessageDescriptor, data []byte) error {
	memory := budget{spent: p.held, types: p.types}
	if err := memory.message(of, data, 0); err != nil {
		return err
	}
	message := dynamicpb.NewMessage(of)
	if err := proto.Unmarshal(data, message); err != nil {
		return err
	}
	text, err := protojson.Marshal(message)
	p.write(string(text))
	return err
}

// packedMessage prints an Any.
func (p *protobufPrinter) packedMessage(url, data []byte) {
	if len(url)+len(data) == 0 {
		p.write("{}")
		return
	}
	packed, err := p.types.FindMessageByURL(string(url))
	if err != nil {
		p.fail(fmt.Errorf("an Any has the type %.200q, which the schema does not define or import", url))
		return
	}
	outer := p.inAny
	p.inAny = true
	p.depth++
	p.write(`{"@type":`)
	p.quote(url)
	if of := packed.Descriptor(); formOf(of) == objectForm {
		p.members(of, p.split(of, data))
	} else {
		p.write(`,"value":`)
		p.message(of, data)
	}
	p.write("}")
	p.depth--
	p.inAny = outer
}
