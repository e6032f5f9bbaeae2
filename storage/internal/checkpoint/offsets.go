package checkpoint

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/klamm/klamm/protocol"
)

// The offset checkpoints of a log directory, by file name. Each is text: line
// 1 the version 0, line 2 the number of entries, then one line per entry with
// topic, partition and offset between single spaces.
const (
	RecoveryPointFile  = "recovery-point-offset-checkpoint"
	LogStartOffsetFile = "log-start-offset-checkpoint"
	HighWatermarkFile  = "replication-offset-checkpoint"
	CleanerFile        = "cleaner-offset-checkpoint"

	checkpointVersion = "0"
)

// AppendOffsets encodes an offset checkpoint.
func AppendOffsets(dst []byte, offsets map[protocol.TopicPartition]int64) []byte {
	dst = fmt.Appendf(dst, "%s\n%d\n", checkpointVersion, len(offsets))
	for tp, offset := range offsets {
		dst = fmt.Appendf(dst, "%s %d %d\n", tp.Topic, tp.Partition, offset)
	}
	return dst
}

// ParseOffsets decodes an offset checkpoint. An empty file is an empty
// checkpoint: Kafka creates some of them that way.
func ParseOffsets(data []byte) (map[protocol.TopicPartition]int64, error) {
	return parseOffsets(data, 0)
}

func parseOffsets(data []byte, lowest int64) (map[protocol.TopicPartition]int64, error) {
	lines, err := checkpointLines(data)
	if err != nil {
		return nil, err
	}
	offsets := make(map[protocol.TopicPartition]int64, len(lines))
	for i, line := range lines {
		fields := strings.Split(line, " ")
		if len(fields) != 3 {
			return nil, fmt.Errorf("line %d: expected topic, partition and offset, found %q", i+3, line)
		}
		partition, err := strconv.ParseInt(fields[1], 10, 32)
		if err != nil || partition < 0 {
			return nil, fmt.Errorf("line %d: partition %q", i+3, fields[1])
		}
		offset, err := strconv.ParseInt(fields[2], 10, 64)
		if err != nil || offset < lowest {
			return nil, fmt.Errorf("line %d: offset %q", i+3, fields[2])
		}
		tp := protocol.TopicPartition{Topic: fields[0], Partition: int32(partition)}
		if _, twice := offsets[tp]; twice || tp.Topic == "" {
			return nil, fmt.Errorf("line %d: %q is a duplicate or has no topic", i+3, tp)
		}
		offsets[tp] = offset
	}
	return offsets, nil
}

// checkpointLines checks the two head lines of a text checkpoint and returns
// the lines of its entries.
func checkpointLines(data []byte) ([]string, error) {
	if len(data) == 0 {
		return nil, nil
	}
	if !bytes.HasSuffix(data, []byte("\n")) {
		return nil, errors.New("the last line has no newline")
	}
	lines := strings.Split(string(data[:len(data)-1]), "\n")
	if lines[0] != checkpointVersion {
		return nil, fmt.Errorf("line 1: version %q, want %s", lines[0], checkpointVersion)
	}
	if len(lines) < 2 {
		return nil, errors.New("line 2 is missing: the number of entries")
	}
	count, err := strconv.Atoi(lines[1])
	if err != nil || count != len(lines)-2 {
		return nil, fmt.Errorf("line 2: %q entries, but %d lines follow", lines[1], len(lines)-2)
	}
	return lines[2:], nil
}
