package raftlog

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"github.com/rs/zerolog"
)

// peerLog logs once when a peer stops responding, and once when it is back.
type peerLog struct {
	log     zerolog.Logger
	isVoter func(raft.ServerID) bool // takes no lock

	mu   sync.Mutex // a leaf
	lost map[raft.ServerID]time.Time
}

// note takes the result of a call to a peer. Only the loss of a voter is a warning, because a peer restarts
// Raft while it joins the voters, and may be stopped as soon as it has left them.
func (p *peerLog) note(id raft.ServerID, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch since, lost := p.lost[id]; {
	case err != nil && !lost:
		p.lost[id] = time.Now()
		level := zerolog.InfoLevel
		if p.isVoter(id) {
			level = zerolog.WarnLevel
		}
		p.log.WithLevel(level).Err(err).Int32("controller", int32(nodeOf(id))).Msg("lost contact with a Raft peer")
	case err == nil && lost:
		delete(p.lost, id)
		p.log.Info().Int32("controller", int32(nodeOf(id))).Dur("after", time.Since(since)).Msg("a Raft peer is back")
	}
}
