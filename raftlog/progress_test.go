package raftlog

import (
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// A proxy takes the whole request at once and forwards it at 32 KiB/s.
func TestSenderAdaptsToBufferingProxy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slowdown atomic.Int32
		call := func(delay time.Duration) error {
			near, far := net.Pipe()
			defer near.Close()
			go func() { _, _ = io.Copy(io.Discard, far) }()
			defer time.AfterFunc(delay, func() { _, _ = far.Write([]byte{1}) }).Stop()
			conn := &outboundConn{Conn: near, timeout: rpcTimeout, slowdown: &slowdown}
			if _, err := conn.Write(make([]byte, 1<<20)); err != nil {
				return err
			}
			_, err := conn.Read(make([]byte, 1))
			return err
		}
		for attempt := range 5 {
			if err := call(32 * time.Second); (err == nil) != (attempt >= 3) {
				t.Fatalf("attempt %d: %v", attempt, err)
			}
		}
		for range 3 {
			if err := call(time.Millisecond); err != nil {
				t.Fatal(err)
			}
		}
		if got := slowdown.Load(); got != 0 {
			t.Errorf("the slowdown is %d after the link recovered", got)
		}
	})
}

func TestConnectionsWithoutPrefaceDoNotDisplaceAPeer(t *testing.T) {
	s := newStreams(&Config{}, "1", nil, nil)
	defer s.Close()
	accept := func() *stream {
		conn, _ := net.Pipe()
		c, _ := s.track(conn, true)
		return c
	}
	peer := accept()
	peer.used.Store(1)
	for range 3 * maxInbound {
		accept()
	}
	if _, kept := s.conns[peer]; !kept || len(s.conns) != maxInbound {
		t.Errorf("%d connections are open; the peer's is among them: %v", len(s.conns), kept)
	}
}

func TestReceivedEntriesAreVerified(t *testing.T) {
	trans := &transport{streams: &streams{}, verify: func(data []byte) error {
		if string(data) != "good" {
			return errors.New("bad data")
		}
		return nil
	}}
	for _, checksummed := range []bool{false, true} {
		req := &raft.AppendEntriesRequest{PrevLogEntry: 4, LeaderCommitIndex: 9, Entries: []*raft.Log{{Index: 5, Data: []byte("good")}}}
		if checksummed {
			req.Entries = withChecksums(req.Entries)
		}
		if err := trans.admit(req); err != nil || req.LeaderCommitIndex != 5 {
			t.Errorf("an intact entry 5: commit index %d, error %v", req.LeaderCommitIndex, err)
		}
		req.Entries[0].Data[0] ^= 1
		if err := trans.admit(req); !errors.Is(err, errCorrupt) {
			t.Errorf("checksummed=%v: got %v for a damaged entry", checksummed, err)
		}
	}
}
