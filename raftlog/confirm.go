package raftlog

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/klamm/klamm/protocol"
)

// maxConfirmRounds allows for the rounds that responses to earlier requests end.
const maxConfirmRounds = 5

// ConfirmLeadership returns nil if this node led in an epoch at some time during the call. It writes nothing.
//
// The library's VerifyLeader only prompts the heartbeats. It also counts responses to earlier requests,
// which may have waited in a socket while this process was frozen.
func (e *Engine) ConfirmLeadership(ctx context.Context, epoch protocol.ControllerEpoch) error {
	question := e.acks.questions.Add(1)
	for range maxConfirmRounds {
		s := e.session.Load()
		if s == nil || !e.leadership.leadsIn(epoch) {
			return fmt.Errorf("confirm epoch %d: %w", epoch, protocol.ErrNotController)
		}
		if err := s.call(ctx, s.raft.VerifyLeader); err != nil {
			return fmt.Errorf("confirm epoch %d: %w: %w", epoch, protocol.ErrNotController, err)
		}
		if s.isConfirmed(uint64(epoch), question) {
			return nil
		}
	}
	return fmt.Errorf("confirm epoch %d: no majority has responded: %w", epoch, protocol.ErrNotController)
}

// isConfirmed reports whether a majority of the voters was in a term after a question was asked.
func (s *session) isConfirmed(term, question uint64) bool {
	var voters, confirming int
	for _, srv := range s.servers() {
		if srv.Suffrage != raft.Voter {
			continue
		}
		voters++
		if (srv.ID == s.own && s.raft.CurrentTerm() == term) || s.e.acks.hasAnswered(srv.ID, term, question) {
			confirming++
		}
	}
	return confirming > voters/2
}
