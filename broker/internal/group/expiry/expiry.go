// Package expiry lets a broker choose the clock by which committed offsets expire. Package
// coordinator/group is public and exports no new names, so it sets SetClock when it is linked.
package expiry

import (
	"time"

	"github.com/klamm/klamm/broker/coordinator"
)

// SetClock keeps a new *group.Machine from expiring offsets by a later time than now returns.
var SetClock func(groups coordinator.Machine, now func() time.Time)
