package storage

import (
	"fmt"

	"github.com/klamm/klamm/internal/logfile/dirname"
	"github.com/klamm/klamm/protocol"
)

const (
	deleteDirSuffix = dirname.DeleteSuffix
	futureDirSuffix = dirname.FutureSuffix
	strayDirSuffix  = dirname.StraySuffix
	maxNameLength   = 255
)

type dirKind = dirname.Kind

const (
	dirUnknown = dirname.Unknown
	dirLog     = dirname.Log
	dirDeleted = dirname.Deleted
	dirFuture  = dirname.Future
	dirStray   = dirname.Stray
	dirIgnored = dirname.Ignored
)

func parseDirName(name string) (protocol.TopicPartition, dirKind) { return dirname.Parse(name) }

// retiredDirName returns a name for a directory that is to be deleted or that
// has strayed. A long topic name is cut so that the whole stays a file name.
func retiredDirName(tp protocol.TopicPartition, id protocol.UUID, suffix string) string {
	tail := fmt.Sprintf("-%d.%x%s", tp.Partition, id[:], suffix)
	return tp.Topic[:min(len(tp.Topic), maxNameLength-len(tail))] + tail
}
