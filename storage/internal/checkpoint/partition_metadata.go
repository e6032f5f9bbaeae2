package checkpoint

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/klamm/klamm/protocol"
)

// partition.metadata holds two lines, the last without a newline:
//
//	version: 0
//	topic_id: <22 characters>
const (
	PartitionMetadataFile = "partition.metadata"

	partitionMetaVersion = "version: 0"
	partitionMetaTopic   = "topic_id: "
)

// ErrUnknownVersion marks a partition.metadata that a later release may have written.
var ErrUnknownVersion = errors.New("unknown version")

// FormatPartitionMetadata encodes partition.metadata.
func FormatPartitionMetadata(id protocol.UUID) []byte {
	return []byte(partitionMetaVersion + "\n" + partitionMetaTopic + id.String())
}

// ParsePartitionMetadata returns the topic ID in partition.metadata.
func ParsePartitionMetadata(data []byte) (protocol.UUID, error) {
	version, rest, _ := strings.Cut(string(data), "\n")
	if n, err := strconv.Atoi(strings.TrimPrefix(version, "version: ")); err == nil && n != 0 {
		return protocol.UUID{}, fmt.Errorf("line 1: %w %d", ErrUnknownVersion, n)
	}
	if version != partitionMetaVersion {
		return protocol.UUID{}, fmt.Errorf("line 1: %q, want %q", version, partitionMetaVersion)
	}
	text, ok := strings.CutPrefix(strings.TrimSuffix(rest, "\n"), partitionMetaTopic)
	if !ok {
		return protocol.UUID{}, fmt.Errorf("line 2: %q has no topic_id", rest)
	}
	id, err := protocol.ParseUUID(text)
	if err != nil {
		return protocol.UUID{}, fmt.Errorf("line 2: %w", err)
	}
	if id == protocol.ZeroUUID {
		return protocol.UUID{}, fmt.Errorf("line 2: topic id %s is reserved", id)
	}
	return id, nil
}

// IsPartialPartitionMetadata reports whether a power loss can have left this content: the
// beginning of a valid file, possibly followed by zeros.
func IsPartialPartitionMetadata(data []byte) bool {
	text, sample := strings.TrimRight(string(data), "\x00"), string(FormatPartitionMetadata(protocol.ZeroUUID))
	n := min(len(text), len(partitionMetaVersion+"\n"+partitionMetaTopic))
	return len(text) < len(sample) && text[:n] == sample[:n]
}
