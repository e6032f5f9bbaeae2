// Package metaversion lists the values of the key version in meta.properties.
//
// All have the same keys. Kafka and the releases that lack a feature refuse its version, and quote it in their error.
package metaversion

import (
	"time"

	"github.com/klamm/klamm/storage/vfs"
)

// The versions. A release that knows one also knows those above it.
const (
	Plain    = "1"
	Tiered   = "1+klamm.remote.version"
	Mirrored = "1+klamm.mirror.version"
	Managed  = "1+klamm.cluster.version"
)

// Set changes the version of a directory, whose lock the caller holds. Package storage is public
// and exports no new names, so it sets this when it is linked.
var Set func(fsys vfs.FS, dir, version string, now time.Time) error
