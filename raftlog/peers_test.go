package raftlog

import (
	"io"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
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
			lost:    make(map[raft.ServerID]loss),
		}
		peers.note(id, os.ErrDeadlineExceeded)
		peers.note(id, os.ErrDeadlineExceeded)
		if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, `"level":"`+level+`"`) {
			t.Errorf("the loss of peer %s has logged %q, want one line at the level %s", id, got, level)
		}
	}
}

func TestVoterThatRestartsInTimeCausesNoWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		peers := peerLog{log: zerolog.New(&log), isVoter: func(raft.ServerID) bool { return true }, lost: make(map[raft.ServerID]loss)}
		for want, downtime := range []time.Duration{restartTime - time.Second, restartTime} {
			peers.note("1", io.EOF)
			time.Sleep(downtime)
			peers.note("1", syscall.ECONNREFUSED)
			peers.note("1", syscall.ECONNREFUSED)
			peers.note("1", nil)
			if got := strings.Count(log.String(), `"level":"warn"`); got != want {
				t.Errorf("after a downtime of %v, the log has %d warnings, want %d:\n%s", downtime, got, want, log.String())
			}
		}
	})
}
