package wire

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// SetDevice adds the number of a log directory's device to its description, as a big-endian uint64.
func SetDevice(dir *kmsg.DescribeLogDirsResponseDir, device uint64) {
	Device.Set(&dir.UnknownTags, binary.BigEndian.AppendUint64(nil, device))
}

// DeviceOf returns what SetDevice has added, or 0.
func DeviceOf(dir *kmsg.DescribeLogDirsResponseDir) uint64 {
	if field := Device.Value(&dir.UnknownTags); len(field) == 8 {
		return binary.BigEndian.Uint64(field)
	}
	return 0
}
