package raftlog

import (
	"cmp"
	"errors"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	"github.com/rs/zerolog"
)

// restartTime is how long a voter may refuse connections before its loss is a warning.
const restartTime = 30 * time.Second

// peerLog logs when a peer stops responding, and when it is back.
type peerLog struct {
	log     zerolog.Logger
	isVoter func(raft.ServerID) bool // takes no lock

	mu   sync.Mutex // a leaf
	lost map[raft.ServerID]loss
}

// loss is a period in which a peer has not responded.
type loss struct {
	since  time.Time
	warned bool
}

// note takes the result of a call to a peer. Only the loss of a voter is a warning, because a peer restarts
// Raft while it joins the voters, and may be stopped as soon as it has left them. A voter whose process has
// ended first gets the time for a restart.
func (p *peerLog) note(id raft.ServerID, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l, wasLost := p.lost[id]
	if err == nil {
		if wasLost {
			delete(p.lost, id)
			p.log.Info().Int32("controller", int32(nodeOf(id))).Dur("after", time.Since(l.since)).Msg("a Raft peer is back")
		}
		return
	}
	l.since = cmp.Or(l.since, time.Now())
	mayRestart := time.Since(l.since) < restartTime && (errors.Is(err, syscall.ECONNREFUSED) || connectionEnded.MatchString(err.Error()))
	level := zerolog.InfoLevel
	if !l.warned && !mayRestart && p.isVoter(id) {
		level, l.warned = zerolog.WarnLevel, true
	}
	p.lost[id] = l
	if !wasLost || level == zerolog.WarnLevel {
		p.log.WithLevel(level).Err(err).Int32("controller", int32(nodeOf(id))).Msg("lost contact with a Raft peer")
	}
}
