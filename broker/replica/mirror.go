package replica

import (
	"github.com/klamm/klamm/protocol"
)

// Until a mirrored topic is promoted, only its mirror appends, with AppendRestored and RestoreMarker.
// Clients can read it.

// checkWritableLocked is checkServingLocked for a client's change. Java's clients do not retry its error.
func (p *Partition) checkWritableLocked() error {
	if err := p.checkServingLocked(-1); err != nil || !p.config.mirrorState.IsReadOnly() {
		return err
	}
	return protocol.Errorf(protocol.ErrPolicyViolation,
		"The topic %s is read-only, because the mirror %s copies it from another cluster. klamm mirror promote makes it writable.", p.tp.Topic, p.config.mirror)
}
