package replica

import (
	"github.com/klamm/klamm/internal/mirrorstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// Until a mirrored topic is promoted, only its mirror appends, with AppendRestored and RestoreMarker.
// Clients can read it.

// topicConfig returns a topic's configuration with its place in a mirror, and its automatic moves.
func (m *Manager) topicConfig(img *metadata.Image, topic string) *TopicConfig {
	config := m.cfg.TopicConfig(img, topic)
	state := mirrorstate.TopicOf(img, topic)
	config.mirror, config.mirrorState = state.Mirror, state.State
	config.automatic = automaticMoves(img, topic)
	return &config
}

// checkWritableLocked is checkServingLocked for a client's change. Java's clients do not retry its error.
func (p *Partition) checkWritableLocked() error {
	if err := p.checkServingLocked(-1); err != nil || !p.config.mirrorState.IsReadOnly() {
		return err
	}
	return protocol.Errorf(protocol.ErrPolicyViolation,
		"The topic %s is read-only, because the mirror %s copies it from another cluster. klamm mirror promote makes it writable.", p.tp.Topic, p.config.mirror)
}
