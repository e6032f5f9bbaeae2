package decide

import (
	"strings"

	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// Limits on what one request can make the controller build.
const (
	// maxACLMatches bounds the ACLs in a DeleteAcls response, and maxACLMatchBytes their
	// strings. Every filter can match every ACL.
	maxACLMatches    = 100_000
	maxACLMatchBytes = 16 << 20
	// maxLogDirs bounds the log directories of a broker.
	maxLogDirs = 1024
	// maxQuoted is the length of the longest valid topic name.
	maxQuoted = 249
)

var (
	errValueTooLong = protocol.Errorf(protocol.ErrInvalidConfig,
		"The configuration value cannot be added because it exceeds the maximum value size of %d bytes.", record.MaxStringBytes)
	errTooManyACLs = protocol.Errorf(protocol.ErrInvalidRequest,
		"The filters match more than %d ACLs or %d bytes. Delete them in several requests.", maxACLMatches, maxACLMatchBytes)
)

// quotable shortens a name for an error message that is repeated for each partition.
func quotable(name string) string {
	if len(name) <= maxQuoted {
		return name
	}
	return strings.ToValidUTF8(name[:maxQuoted], "") + "..."
}
