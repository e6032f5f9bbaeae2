package feature

import (
	"fmt"
	"strings"
)

// Level is a level of metadata.version.
type Level int16

// The levels that this build supports. Kafka 4 supports none below Oldest.
const (
	Oldest Level = 7  // 3.3-IV3
	Latest Level = 33 // 4.4-IV2
)

// release describes one level of metadata.version.
type release struct {
	name string
	// changed is set if the level changed records, so that a downgrade below it may lose metadata.
	changed bool
}

// releases are the levels from Oldest on.
var releases = [...]release{
	{"3.3-IV3", true},
	{"3.4-IV0", true},
	{"3.5-IV0", false},
	{"3.5-IV1", false},
	{"3.5-IV2", true},
	{"3.6-IV0", false},
	{"3.6-IV1", true},
	{"3.6-IV2", true},
	{"3.7-IV0", true},
	{"3.7-IV1", false},
	{"3.7-IV2", true},
	{"3.7-IV3", false},
	{"3.7-IV4", false},
	{"3.8-IV0", false},
	{"3.9-IV0", false},
	{"4.0-IV0", false},
	{"4.0-IV1", true},
	{"4.0-IV2", false},
	{"4.0-IV3", false},
	{"4.1-IV0", false},
	{"4.1-IV1", false},
	{"4.2-IV0", false},
	{"4.2-IV1", false},
	{"4.3-IV0", true},
	{"4.4-IV0", false},
	{"4.4-IV1", true},
	{"4.4-IV2", true},
}

// Valid reports whether this build supports the level.
func (l Level) Valid() bool { return l >= Oldest && l <= Latest }

// String returns the level's release, such as 4.4-IV2.
func (l Level) String() string {
	if !l.Valid() {
		return fmt.Sprintf("level %d", int16(l))
	}
	return releases[l-Oldest].name
}

// ParseRelease returns the level of a release such as 4.3-IV0. The names 4.3 and 4.3.1 mean the
// last level of that release.
func ParseRelease(name string) (Level, bool) {
	if parts := strings.Split(name, "."); len(parts) > 2 {
		name = parts[0] + "." + parts[1]
	}
	for l := Latest; l >= Oldest; l-- {
		release := l.String()
		if base, _, _ := strings.Cut(release, "-"); name == release || name == base {
			return l, true
		}
	}
	return 0, false
}

// Releases returns the names that ParseRelease accepts, oldest first.
func Releases() []string {
	var names []string
	for _, r := range releases {
		names = append(names, r.name)
	}
	return names
}

// LosesOnWayTo reports whether a downgrade to a lower level may lose metadata, because records
// changed in between.
func (l Level) LosesOnWayTo(lower Level) bool {
	for ; l > lower; l-- {
		if releases[l-Oldest].changed {
			return true
		}
	}
	return false
}

// HasMigratingBrokers reports whether a broker's registration says if it is migrating from
// ZooKeeper (3.4).
func (l Level) HasMigratingBrokers() bool { return l >= 8 }

// HasFetchByLife reports whether a follower's fetch carries its broker epoch (3.5, KIP-903).
func (l Level) HasFetchByLife() bool { return l >= 10 }

// HasScram reports whether SCRAM credentials can be stored (3.5).
func (l Level) HasScram() bool { return l >= 11 }

// HasTransactions reports whether several batches can form a metadata transaction (3.6, KIP-868).
func (l Level) HasTransactions() bool { return l >= 13 }

// HasDelegationTokens reports whether delegation tokens can be stored (3.6).
func (l Level) HasDelegationTokens() bool { return l >= 14 }

// HasControllerRegistration reports whether controllers register (3.7, KIP-919).
func (l Level) HasControllerRegistration() bool { return l >= 15 }

// HasDirectories reports whether replicas and brokers list their log directories (3.7, KIP-858).
func (l Level) HasDirectories() bool { return l >= 17 }

// HasELR reports whether partitions can have eligible leader replicas (4.0, KIP-966).
func (l Level) HasELR() bool { return l >= 23 }

// HasCordonedDirs reports whether brokers list the directories that take no new replicas (4.3).
func (l Level) HasCordonedDirs() bool { return l >= 30 }

// HasSubnetACLs reports whether the host of an ACL may be a subnet (4.4).
func (l Level) HasSubnetACLs() bool { return l >= 32 }

// HasControllerUnregistration reports whether controllers can be unregistered (4.4).
func (l Level) HasControllerUnregistration() bool { return l >= 33 }
