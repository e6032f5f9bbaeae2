package aged

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/klamm/klamm/protocol"
)

// The checkpoints of a log directory.
const (
	recoveryPoints = "recovery-point-offset-checkpoint"
	highWatermarks = "replication-offset-checkpoint"
)

// readOffsets reads a checkpoint. A missing file has no entries.
func readOffsets(path string) (map[protocol.TopicPartition]int64, error) {
	data, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	offsets := make(map[protocol.TopicPartition]int64)
	for line := range strings.Lines(string(data)) {
		if !strings.Contains(line, " ") {
			continue // the version or the count
		}
		var tp protocol.TopicPartition
		var offset int64
		if _, err := fmt.Sscan(line, &tp.Topic, &tp.Partition, &offset); err != nil {
			return nil, fmt.Errorf("parse %q in %s: %w", line, path, err)
		}
		offsets[tp] = offset
	}
	return offsets, nil
}

// setOffsets changes some entries of a checkpoint.
func setOffsets(path string, partitions []protocol.TopicPartition, offset int64) error {
	offsets, err := readOffsets(path)
	if err != nil {
		return err
	}
	for _, tp := range partitions {
		offsets[tp] = offset
	}
	data := fmt.Appendf(nil, "0\n%d\n", len(offsets))
	for tp, offset := range offsets {
		data = fmt.Appendf(data, "%s %d %d\n", tp.Topic, tp.Partition, offset)
	}
	return os.WriteFile(path, data, 0o644)
}
