package admin

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/klamm/klamm/internal/base/grammar"
)

// csvHeader says where a CSV of offsets has its columns.
type csvHeader struct {
	// indexes are those of the group, if there is one, the topic, the partition and the offset.
	indexes []int
	width   int
}

// csvColumns are the columns in Kafka's order, each with the names that other tools give it.
// LOG-END-OFFSET is not among them, because Kafka's table has it beside the committed offset.
var csvColumns = [][]string{
	{"group", "escapedgroup", "groupid", "groupname", "consumergroup", "consumergroupid"},
	{"topic", "topicname"},
	{"partition", "partitionid"},
	{"offset", "currentoffset", "committedoffset", "newoffset"},
}

// columnName ignores case, spaces and punctuation.
func columnName(cell string) string {
	return strings.ToLower(strings.Join(strings.FieldsFunc(cell, func(r rune) bool { return !unicode.IsLetter(r) }), ""))
}

// isKafkaHeader reports whether a row names exactly Kafka's columns, in their order. Such a header may
// be in any row, and may give the group any name.
func isKafkaHeader(row []string) bool {
	if len(row) == 4 {
		row = row[1:]
	}
	is := func(i int, name string) bool { return strings.EqualFold(strings.TrimSpace(row[i]), name) }
	return len(row) == 3 && is(0, "topic") && is(1, "partition") && strings.HasSuffix(columnName(row[2]), "offset")
}

// isHeader reports whether a row names a column. A topic may be called "topic", but its row has numbers.
func isHeader(row []string) bool {
	isNumber := func(cell string) bool {
		_, err := grammar.Integer(cell)
		return err == nil
	}
	isColumn := func(cell string) bool { return slices.Contains(slices.Concat(csvColumns...), columnName(cell)) }
	return !slices.ContainsFunc(row, isNumber) && slices.ContainsFunc(row, isColumn)
}

func parseHeader(row []string) (*csvHeader, error) {
	header := &csvHeader{width: len(row)}
	for _, names := range csvColumns {
		column, found := names[0], findColumns(row, names)
		if column == "group" && len(found) == 0 && len(row) > len(csvColumns) && isKafkaHeader(row[:len(csvColumns)]) {
			found = []int{0} // as without the further columns
		}
		mentionsGroup := func(cell string) bool { return strings.Contains(columnName(cell), "group") }
		switch {
		case len(found) == 1:
			header.indexes = append(header.indexes, found[0])
		case len(found) > 1:
			return nil, fmt.Errorf("the header has both %q and %q; keep only one column for the %s", row[found[0]], row[found[1]], column)
		case column != "group" || slices.ContainsFunc(row, mentionsGroup): // offsets without a group would fit any group
			return nil, fmt.Errorf("the header has no column %q; it needs topic, partition and offset, and may have group", column)
		}
	}
	return header, nil
}

func findColumns(row, names []string) (indexes []int) {
	for i, cell := range row {
		if slices.Contains(names, columnName(cell)) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// arrange returns the cells of a row in Kafka's order. Those beyond its end are empty.
func (h *csvHeader) arrange(row []string) []string {
	arranged := make([]string, len(h.indexes))
	for i, index := range h.indexes {
		if index < len(row) {
			arranged[i] = row[index]
		}
	}
	return arranged
}
