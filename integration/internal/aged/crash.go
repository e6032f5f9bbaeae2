package aged

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/klamm/klamm/internal/logfile/cleanmark"
	"github.com/klamm/klamm/internal/logfile/segment"
)

// Crash describes a broker without resume points, which was killed after it had written its active
// segments. The zero value is a release of klamm up to bfd54c24, which leaves no indexes for them.
type Crash struct {
	// Kafka leaves the indexes, at their preallocated size.
	Kafka bool
	// NoHighWatermarks means that the checkpoint of the high watermarks is lost too.
	NoHighWatermarks bool
}

// preallocated has the sizes of Kafka's active indexes: the whole entries that fit into 10 MiB.
var preallocated = map[string]int64{segment.IndexSuffix: 10 << 20, segment.TimeIndexSuffix: 10 << 20 / 12 * 12}

// Imitate turns the replicas that Link or Copy has installed into those that a crash leaves.
func (l *Log) Imitate(c Crash, logDir, topic string) error {
	partitions, err := replicas(logDir, topic)
	if err != nil {
		return err
	}
	missing := []string{filepath.Join(logDir, cleanmark.File)}
	if c.NoHighWatermarks {
		missing = append(missing, filepath.Join(logDir, highWatermarks))
	}
	for _, tp := range partitions {
		dir := filepath.Join(logDir, tp.String())
		active := filepath.Join(dir, segment.FileName(l.activeBase, ""))
		missing = append(missing, filepath.Join(dir, segment.FileName(l.LEO, ".snapshot")))
		if !c.Kafka {
			missing = append(missing, active+segment.IndexSuffix, active+segment.TimeIndexSuffix, active+segment.TxnIndexSuffix)
			continue
		}
		for suffix, size := range preallocated {
			err = errors.Join(err, os.Truncate(active+suffix, size))
		}
	}
	for _, path := range missing {
		err = errors.Join(err, os.RemoveAll(path))
	}
	return errors.Join(err, setOffsets(filepath.Join(logDir, recoveryPoints), partitions, l.activeBase))
}
