package decode

import (
	"strings"
	"time"

	"github.com/klamm/klamm/cmd/internal/jsontree"
)

// timeFields has the unit of each field that a schema calls a time, although the field is printed as a number.
// The unit is 0 for all other fields, and if two fields of the same name differ.
type timeFields map[string]time.Duration

// collect adds the fields of an Avro schema and the properties of a JSON Schema, at any depth.
func (t timeFields) collect(v *jsontree.Value) {
	for _, item := range v.Items {
		for _, field := range item.Items {
			switch {
			case item.Name == "fields" && item.Kind == jsontree.Array:
				t.add(field.MemberText("name"), timeUnitOf(field))
			case item.Name == "properties" && item.Kind == jsontree.Object:
				t.add(field.Name, timeUnitOf(field))
			}
		}
		t.collect(item)
	}
}

func (t timeFields) add(name string, unit time.Duration) {
	if earlier, exists := t[name]; exists && earlier != unit {
		unit = 0
	}
	t[name] = unit
}

// timeUnitOf searches a field and its type for an annotation of Avro, Kafka Connect or Debezium. Many Avro schemas
// have the logical type on the field, where it has no effect on the encoding.
func timeUnitOf(v *jsontree.Value) time.Duration {
	for _, annotation := range []string{"logicalType", "connect.name", "title"} {
		name := v.MemberText(annotation)
		if unit := timeNotationOf(name).unit; unit != 0 && strings.Contains(name, "timestamp") {
			return unit
		}
		switch name {
		case "org.apache.kafka.connect.data.Date", "io.debezium.time.Date":
			return day
		case "org.apache.kafka.connect.data.Timestamp", "io.debezium.time.Timestamp":
			return time.Millisecond
		case "io.debezium.time.MicroTimestamp":
			return time.Microsecond
		case "io.debezium.time.NanoTimestamp":
			return time.Nanosecond
		}
	}
	for _, item := range v.Items {
		switch item.Name {
		case "", "type", "items", "oneOf", "anyOf": // The branches of a union have no name.
			if unit := timeUnitOf(item); unit != 0 {
				return unit
			}
		}
	}
	return 0
}
