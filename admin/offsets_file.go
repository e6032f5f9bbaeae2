package admin

import (
	"cmp"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/textfile"
	"github.com/klamm/klamm/protocol"
)

// maxFileBytes limits a file of offsets or reassignments. It is enough for a million partitions.
const maxFileBytes = 256 << 20

// SavedOffsets are the offsets of some groups at one time.
type SavedOffsets struct {
	Version int          `json:"version"`
	Time    time.Time    `json:"time,omitzero"`
	Groups  []SavedGroup `json:"groups"`
}

// SavedGroup has the offsets of one group. Kafka's CSV has no type, and may have no ID.
type SavedGroup struct {
	ID         string        `json:"group"`
	Type       string        `json:"type,omitempty"`
	Partitions []SavedOffset `json:"partitions"`
	// Members counts those that the group had. Their offsets may have moved on since.
	Members int `json:"-"`
}

// SavedOffset is a committed offset, or a share group's start offset.
type SavedOffset struct {
	Topic     string `json:"topic"`
	TopicID   string `json:"topicId,omitempty"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	// Metadata was committed with the offset. Kafka Streams keeps its stream time there.
	Metadata string `json:"metadata,omitempty"`
}

func (o SavedOffset) key() topicIndex { return topicIndex{o.Topic, o.Partition} }

// WriteJSON writes the offsets with all that is known about them. It refuses a group whose name is not UTF-8.
func (s *SavedOffsets) WriteJSON(w io.Writer) error {
	for _, g := range s.Groups {
		if len(g.Partitions) > 0 && !utf8.ValidString(g.ID) {
			return fmt.Errorf("the name of group %q is not UTF-8, which JSON requires; save its offsets as CSV", g.ID)
		}
	}
	encoder := json.NewEncoder(w)
	encoder.SetIndent("", "  ")
	return encoder.Encode(s)
}

// WriteCSV writes the offsets as kafka-consumer-groups --export does: TOPIC,PARTITION,OFFSET for
// one group, and with the group in front for several.
func (s *SavedOffsets) WriteCSV(w io.Writer) error {
	return writeRows(w, s.rows(len(s.Groups) != 1))
}

// WriteCSVWithGroups is WriteCSV with the group in front even if there is only one.
func (s *SavedOffsets) WriteCSVWithGroups(w io.Writer) error {
	return writeRows(w, s.rows(true))
}

func (s *SavedOffsets) rows(withGroups bool) (rows [][]string) {
	for _, g := range s.Groups {
		for _, o := range g.Partitions {
			row := []string{g.ID, o.Topic, strconv.Itoa(int(o.Partition)), strconv.FormatInt(o.Offset, 10)}
			rows = append(rows, row[boolInt(!withGroups):])
		}
	}
	return rows
}

// Group returns the offsets of a group. Those of a file that names no group fit any.
func (s *SavedOffsets) Group(id string) (SavedGroup, bool) {
	i := slices.IndexFunc(s.Groups, func(g SavedGroup) bool { return g.ID == id || g.ID == "" })
	if i < 0 {
		return SavedGroup{}, false
	}
	return s.Groups[i], true
}

// ReadOffsets reads what WriteJSON, WriteCSV or WriteSpreadsheet writes, or the JSON of described groups.
// A CSV that begins with a header may have its columns in any order, and further ones.
func ReadOffsets(r io.Reader) (*SavedOffsets, error) {
	found, err := collectOffsets(r)
	if err != nil {
		return nil, err
	}
	if found.isEscaped {
		if err := found.unescapeGroups(); err != nil {
			return nil, err
		}
	}
	if len(found.offsets) == 0 {
		return nil, errors.New("the file has no offsets")
	}
	return &found.saved, nil
}

func collectOffsets(r io.Reader) (*offsetCollector, error) {
	var raw strings.Builder
	if _, err := io.Copy(&raw, io.LimitReader(r, maxFileBytes+1)); err != nil {
		return nil, err
	}
	if found := newOffsetCollector(); raw.Len() <= maxFileBytes && readUnconvertedCSV(raw.String(), found) {
		return found, nil
	}
	text, err := textfile.Read(strings.NewReader(raw.String()), maxFileBytes)
	if err != nil {
		return nil, err
	}
	found := newOffsetCollector()
	if isJSON(text) {
		return found, readOffsetsJSON(text, found)
	}
	return found, readOffsetsCSV(text, found)
}

// isJSON looks past the first bracket, because a row of CSV may begin with a group such as [app].
func isJSON(text string) bool {
	rest := strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(text), "["))
	if rest, ok := strings.CutPrefix(rest, "{"); ok {
		rest = strings.TrimSpace(rest)
		return rest == "" || rest[0] == '"' || rest[0] == '}'
	}
	return rest == "]"
}

type groupPartition struct {
	group string
	topicIndex
}

// offsetCollector checks the offsets of a file, and sorts them into their groups.
type offsetCollector struct {
	saved   SavedOffsets
	groups  map[string]int // indexes into saved.Groups
	offsets map[groupPartition]int64
	// isEscaped is set if a CSV has the header of WriteSpreadsheet, in any row.
	isEscaped bool
}

func newOffsetCollector() *offsetCollector {
	return &offsetCollector{
		saved:   SavedOffsets{Version: 1},
		groups:  make(map[string]int),
		offsets: make(map[groupPartition]int64),
	}
}

func (c *offsetCollector) add(group, groupType string, o SavedOffset) error {
	if protocol.ValidateTopicName(o.Topic) != nil {
		return fmt.Errorf("%q is not the name of a topic", o.Topic)
	}
	if o.Partition < 0 || o.Offset < 0 {
		return fmt.Errorf("partition %d of %s has the offset %d; neither may be negative", o.Partition, o.Topic, o.Offset)
	}
	if earlier, twice := c.offsets[groupPartition{group, o.key()}]; twice && earlier != o.Offset {
		return fmt.Errorf("%s has two offsets, %d and %d", o.key(), earlier, o.Offset)
	} else if twice {
		return nil
	}
	i, known := c.groups[group]
	if !known {
		i = len(c.saved.Groups)
		c.groups[group], c.saved.Groups = i, append(c.saved.Groups, SavedGroup{ID: group, Type: groupType})
	}
	c.offsets[groupPartition{group, o.key()}] = o.Offset
	c.saved.Groups[i].Partitions = append(c.saved.Groups[i].Partitions, o)
	return nil
}

// groupJSON is a group of SavedOffsets or of klamm group describe. Its pointers tell 0 from a missing field.
type groupJSON struct {
	ID         string `json:"group"`
	Type       string `json:"type"`
	Partitions []struct {
		Topic     string `json:"topic"`
		TopicID   string `json:"topicId"`
		Partition *int32 `json:"partition"`
		Offset    *int64 `json:"offset"`
		Metadata  string `json:"metadata"`
	} `json:"partitions"`
}

func readOffsetsJSON(text string, into *offsetCollector) (err error) {
	type document struct {
		groupJSON
		Version int         `json:"version"`
		Time    string      `json:"time"`
		Groups  []groupJSON `json:"groups"`
	}
	var file document
	if strings.HasPrefix(strings.TrimSpace(text), "[") {
		file.Groups, err = textfile.DecodeJSON[[]groupJSON](text, false)
	} else {
		file, err = textfile.DecodeJSON[document](text, false)
	}
	if err != nil {
		return err
	}
	if file.Version > 1 {
		return fmt.Errorf("the file has version %d, and this release reads only version 1", file.Version)
	}
	into.saved.Time, _ = time.Parse(time.RFC3339, file.Time) // it is only for the reader
	for _, g := range append(file.Groups, file.groupJSON) {
		for i, p := range g.Partitions {
			if g.ID == "" || p.Partition == nil || p.Offset == nil {
				return fmt.Errorf(`entry %d of "partitions" needs "topic", "partition" and "offset", within an object that has "group"`, i+1)
			}
			if *p.Offset == -1 { // a described partition that has an owner, but no offset
				continue
			}
			if err := into.add(g.ID, g.Type, SavedOffset{p.Topic, p.TopicID, *p.Partition, *p.Offset, p.Metadata}); err != nil {
				return about("group", g.ID, err)
			}
		}
	}
	return nil
}

const csvForms = "expected TOPIC,PARTITION,OFFSET or GROUP,TOPIC,PARTITION,OFFSET"

func readOffsetsCSV(text string, into *offsetCollector) error {
	reader := csv.NewReader(strings.NewReader(text))
	reader.Comma, reader.FieldsPerRecord = csvSeparator(text), -1
	reader.TrimLeadingSpace = reader.Comma != '\t'
	var header *csvHeader // nil while the columns are in Kafka's order
	for columns := 0; ; {
		row, err := reader.Read()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("%w; %s", err, csvForms)
		}
		line, _ := reader.FieldPos(0)
		for len(row) > 0 && strings.TrimSpace(row[len(row)-1]) == "" { // spreadsheets add empty cells and rows
			row = row[:len(row)-1]
		}
		switch {
		case len(row) == 0:
			continue
		case isKafkaHeader(row):
			header = nil
		case isHeader(row) && header == nil && len(into.offsets) > 0:
			// Sorting may have moved the header down, or two files may have been joined.
			return fmt.Errorf("line %d is a header, so the columns of the lines before it are unknown; put a header in the first line", line)
		case isHeader(row):
			if header, err = parseHeader(row); err != nil {
				return fmt.Errorf("line %d: %w", line, err)
			}
			into.isEscaped = into.isEscaped || slices.Contains(row, escapedGroupHeader)
			continue
		case header != nil && len(row) > header.width:
			return fmt.Errorf("line %d has %d columns, but the header has %d", line, len(row), header.width)
		case header != nil:
			row = header.arrange(row)
		}
		columns = cmp.Or(columns, len(row))
		if len(row) != 3 && len(row) != 4 {
			return fmt.Errorf("line %d has %d column(s); %s", line, len(row), csvForms)
		} else if len(row) != columns {
			return fmt.Errorf("line %d has %d columns, but the first has %d; %s in all lines", line, len(row), columns, csvForms)
		}
		if err := into.addRow(row); err != nil {
			return fmt.Errorf("line %d: %w", line, err)
		}
	}
}

// csvSeparator takes the one before the last column of the first row, because a group's ID may contain any.
func csvSeparator(text string) rune {
	first, _, _ := strings.Cut(strings.TrimSpace(text), "\n")
	first = strings.TrimSpace(first)
	if unquoted, ok := strings.CutSuffix(first, `"`); ok {
		first = unquoted[:strings.LastIndexByte(unquoted, '"')+1]
	}
	if i := strings.LastIndexAny(first, ",;\t"); i >= 0 {
		return rune(first[i])
	}
	return ','
}

// addRow takes a row whose columns are in Kafka's order.
func (c *offsetCollector) addRow(row []string) error {
	if isKafkaHeader(row) {
		c.isEscaped = c.isEscaped || row[0] == escapedGroupHeader
		return nil
	}
	group, named := "", len(row) == 4
	if named {
		group, row = row[0], row[1:]
	}
	topic, partition, offset := strings.TrimSpace(row[0]), strings.TrimSpace(row[1]), strings.TrimSpace(row[2])
	index, notIndex := strconv.ParseInt(partition, 10, 32)
	number, notNumber := grammar.Integer(offset)
	switch {
	case notIndex != nil:
		return fmt.Errorf("%q is not a partition; %s, or a header that names the columns", partition, csvForms)
	case notNumber != nil:
		return fmt.Errorf("%q is not an offset; expected a whole number with all of its digits", offset)
	case named && group == "":
		return errors.New("the group is empty; name it in every line, or remove the column")
	}
	return c.add(group, "", SavedOffset{Topic: unescapeTopic(topic), Partition: int32(index), Offset: number})
}
