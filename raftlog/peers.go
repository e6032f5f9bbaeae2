package raftlog

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"github.com/rs/zerolog"
)

// peerLog logs once when a peer stops responding, and once when it is back.
type peerLog struct {
	log zerolog.Logger

	mu   sync.Mutex // a leaf
	lost map[raft.ServerID]time.Time
}

// note takes the result of a call to a peer.
func (p *peerLog) note(id raft.ServerID, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch since, lost := p.lost[id]; {
	case err != nil && !lost:
		p.lost[id] = time.Now()
		p.log.Warn().Err(err).Int32("controller", int32(nodeOf(id))).Msg("lost contact with a Raft peer")
	case err == nil && lost:
		delete(p.lost, id)
		p.log.Info().Int32("controller", int32(nodeOf(id))).Dur("after", time.Since(since)).Msg("a Raft peer is back")
	}
}
