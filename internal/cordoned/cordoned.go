// Package cordoned tells which brokers get no new replicas (KIP-1066). The controller places replicas
// by this rule, and brokers use it to predict whether a topic can be created.
package cordoned

import (
	"slices"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// Broker reports whether all log directories of a broker are cordoned.
func Broker(b *metadata.Broker) bool {
	return len(b.LogDirs) > 0 && !slices.ContainsFunc(b.LogDirs, func(dir protocol.UUID) bool {
		return !slices.Contains(b.CordonedLogDirs, dir)
	})
}
