package admin

import (
	"context"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/klamm/klamm/internal/wire/problem"
)

var errDialRefused = &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}

func TestOverloadIsNamedForABrokerThatMayBeRunning(t *testing.T) {
	for name, tt := range map[string]struct {
		err          error
		advice, help string
	}{
		"no response":          {context.DeadlineExceeded, "do not restart it if it is busy", "#the-cluster-is-slow"},
		"a dropped connection": {&net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}, "overloaded, as in a login storm", "#a-dead-node"},
		"a closed connection":  {io.EOF, "overloaded, as in a login storm", "#a-dead-node"},
		"a refused connection": {errDialRefused, "check that it is running, and can be reached from here", "#a-dead-node"},
	} {
		h := &Health{Brokers: []Broker{{ID: 1}}}
		h.checkBrokers(nil, nil, map[int32]probe{1: {err: tt.err}}, nil)
		if got := h.Details[0]; got.Kind != problem.BrokerUnreachable || !strings.HasSuffix(got.Message, tt.advice) || !strings.HasSuffix(got.Help, tt.help) {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestLinkToTheActiveControllerIsNamedForAFencedBroker(t *testing.T) {
	const link, general, lost = "check the link between nodes 1 and 3", "check its disks, and that it can reach the controllers", 10 * time.Second
	stale := []Problem{{Kind: problem.MetadataStale}}
	type peers = map[int32]time.Duration
	for name, tt := range map[string]struct {
		problems []Problem
		delays   problem.Delays
		advice   string
	}{
		"a cut link":             {stale, problem.Delays{Peers: peers{2: 0, 3: lost}}, link},
		"a lossy link":           {nil, problem.Delays{Peers: peers{2: 0, 3: time.Second}}, link},
		"a dedicated controller": {stale, problem.Delays{Peers: peers{2: 0}}, link},
		"no working link":        {stale, problem.Delays{Peers: peers{2: lost, 3: lost}}, "brokers [2 3] are slow or lost; check its network"},
		"a hanging disk":         {[]Problem{stale[0], {Kind: problem.DiskHanging}}, problem.Delays{}, general},
		"a lack of CPU time":     {stale, problem.Delays{CPU: time.Second}, general},
		"no evidence":            {nil, problem.Delays{}, general},
	} {
		h := &Health{Quorum: &Quorum{Leader: 3}, Brokers: []Broker{{ID: 1, Fenced: true}}}
		h.checkBrokers(nil, nil, map[int32]probe{1: {report: &problem.Report{Problems: tt.problems, Delays: tt.delays}}}, nil)
		if !strings.HasSuffix(h.Problems[0], tt.advice) {
			t.Errorf("%s: got %q", name, h.Problems)
		}
	}
}
