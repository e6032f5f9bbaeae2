package replica

import (
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// EndOffsetForEpoch returns the largest known leader epoch that is not above epoch, and its end
// offset (exclusive). Both are −1 if no such epoch exists (KIP-101). currentEpoch is the leader
// epoch that the client knows, or −1.
func (p *Partition) EndOffsetForEpoch(currentEpoch, epoch protocol.LeaderEpoch) (protocol.LeaderEpoch, int64, error) {
	log, err := p.leaderLog(currentEpoch)
	if err != nil {
		return -1, -1, err
	}
	found, end := log.EndOffsetFor(epoch)
	return found, end, nil
}

// ActiveProducers returns the producer states of the local log. A follower responds too, so that
// an operator can compare the replicas (KIP-664).
func (p *Partition) ActiveProducers() ([]storage.ActiveProducer, error) {
	p.mu.Lock()
	log, err := p.log, p.checkReaderLocked(-1, true)
	p.mu.Unlock()
	if err != nil {
		return nil, err
	}
	return log.ActiveProducers(), nil
}
