package replica

import "github.com/klamm/klamm/protocol"

// dirErr returns the error that took a log's directory offline, or nil.
func dirErr(log Log) error {
	if dir := log.Dir(); dir != nil {
		return dir.Err()
	}
	return nil
}

// compareDirectory queues a report to the controller if the log's directory, or the reported
// destination of its move, differs from the metadata. It holds mu, so that a move cannot reorder
// the reports.
func (p *Partition) compareDirectory(named protocol.UUID, reports *assignments) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.log == nil || p.log.Dir() == nil {
		return
	}
	dir := p.log.Dir().ID()
	if p.move != nil && p.move.reported {
		dir = p.move.future.Dir().ID()
	}
	if dir != named {
		reports.add(map[partitionKey]protocol.UUID{p.key(): dir})
	}
}

// DirFailed takes the partitions in failed log directories offline.
func (m *Manager) DirFailed() {
	var leave []*Partition
	for p := range m.Partitions() {
		if p.FailWithDir() {
			leave = append(leave, p)
			// A future replica may lack records, so it must not replace the failed log.
			p.endMove(&m.assignments)
		} else if mv, _, _ := p.moving(); mv != nil && mv.future.Dir().Err() != nil {
			m.dropMove(p, mv, "replica move cancelled: the destination log directory has failed")
		}
	}
	m.cfg.Puller.Update(nil, leave)
	m.log.Error().Int("partitions", len(leave)).Msg("partitions are offline: their log directory has failed")
}

// FailWithDir takes the partition offline if its log directory has failed, and reports whether it
// has.
func (p *Partition) FailWithDir() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.log == nil || p.role == roleDeleted {
		return false
	}
	err := dirErr(p.log)
	if err != nil {
		p.failLocked(err)
	}
	return err != nil
}
