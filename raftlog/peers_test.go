package raftlog

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/rs/zerolog"
)

func TestOnlyTheLossOfAVoterIsAWarning(t *testing.T) {
	for id, level := range map[raft.ServerID]string{"1": "warn", "2": "info"} {
		var log strings.Builder
		peers := peerLog{
			log:     zerolog.New(&log),
			isVoter: func(id raft.ServerID) bool { return id == "1" },
			lost:    make(map[raft.ServerID]time.Time),
		}
		peers.note(id, io.EOF)
		peers.note(id, io.EOF)
		if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, `"level":"`+level+`"`) {
			t.Errorf("the loss of peer %s has logged %q, want one line at the level %s", id, got, level)
		}
	}
}
