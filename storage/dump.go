package storage

import (
	"io"

	"github.com/klamm/klamm/storage/internal/dump"
)

// DumpOptions select what Dump prints.
type DumpOptions struct {
	// Records prints every record with its key and value below its batch.
	Records bool
	// JSON prints a JSON object for each line. Its "type" says what it describes.
	JSON bool
	// Texts holds a decoder for each topic whose records are not text. A record that its decoder
	// does not know is printed like any other.
	Texts map[string]func(key, value []byte) (keyText, valueText string, ok bool)
	// Secret, if set, reports whether a record's value must not be printed. topic is
	// empty for a file outside of its partition's directory.
	Secret func(topic string, value []byte) bool
}

// Dump prints the log files of klamm or Kafka in the format of kafka-dump-log. path is a segment,
// an index, a producer snapshot, a replica's directory or a log directory. Dump locks and changes
// nothing. It prints any damage, and returns it as an error after printing the rest. An incomplete
// batch at the end of a segment is only printed, since a node may be writing it.
func Dump(w io.Writer, path string, opts DumpOptions) error {
	return dump.Print(w, path, dump.Options{
		Records: opts.Records, JSON: opts.JSON, Texts: opts.Texts, Secret: opts.Secret,
		TopicOf: func(dir string) (string, bool) {
			tp, kind := parseDirName(dir)
			return tp.Topic, kind != dirUnknown
		},
	})
}
