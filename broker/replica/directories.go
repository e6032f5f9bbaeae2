package replica

import "github.com/klamm/klamm/protocol"

// dirErr is why the directory of a log is out of service, nil where it is not.
func dirErr(log Log) error {
	if dir := log.Dir(); dir != nil {
		return dir.Err()
	}
	return nil
}

// compareDirectory has the controller told where the log is, or is about to be, where the
// metadata name another directory. It does so under mu, so that a move does not change that before it is said.
func (p *Partition) compareDirectory(named protocol.UUID, tell *assignments) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.log == nil || p.log.Dir() == nil {
		return
	}
	dir := p.log.Dir().ID()
	if p.move != nil && p.move.told {
		dir = p.move.future.Dir().ID()
	}
	if dir != named {
		tell.add(map[partitionKey]protocol.UUID{{p.topicID, p.tp.Partition}: dir})
	}
}

// DirFailed takes the partitions offline whose log directory is out of service.
func (m *Manager) DirFailed() {
	var leave []*Partition
	for p := range m.Partitions() {
		if p.FailWithDir() {
			leave = append(leave, p)
			// A copy that may lack something does not take its place.
			p.endMove(&m.assignments)
		} else if mv, _, _ := p.moving(); mv != nil && mv.future.Dir().Err() != nil {
			m.dropMove(p, mv, "replica move cancelled: the destination log directory has failed")
		}
	}
	m.cfg.Puller.Update(nil, leave)
	m.log.Error().Int("partitions", len(leave)).Msg("partitions are offline: their log directory has failed")
}

// FailWithDir takes the partition offline if its log directory is out of service, and
// tells whether it is.
func (p *Partition) FailWithDir() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.log == nil || p.role == roleGone {
		return false
	}
	err := dirErr(p.log)
	if err != nil {
		p.failLocked(err)
	}
	return err != nil
}
