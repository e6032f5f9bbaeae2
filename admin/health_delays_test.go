package admin

import (
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/internal/wire/problem"
)

func TestHealthNamesTheSlowBrokerAndTheCause(t *testing.T) {
	const late = 400 * time.Millisecond
	to := func(peers ...int32) (d problem.Delays) {
		d.Peers = make(map[int32]time.Duration)
		for _, id := range peers {
			d.Peers[id] = late
		}
		return d
	}
	for name, tt := range map[string]struct {
		delays [3]problem.Delays
		want   []string
	}{
		"no delays":                  {},
		"a slow disk":                {[3]problem.Delays{1: {Disk: 3 * time.Second}}, []string{"broker 2 is slow: writes to its disk take 3s"}},
		"a lossy network":            {[3]problem.Delays{to(2, 3), to(1), to(1)}, []string{"broker 1 is slow: pings between it and brokers [2 3]"}},
		"a bad witness":              {[3]problem.Delays{1: to(1, 3)}, []string{"broker 2 is slow: pings between it and brokers [1 3]"}},
		"one direction of one link":  {[3]problem.Delays{1: to(1)}, []string{"broker 1 is slow: the pings of broker 2 to it take 400ms"}},
		"a starved broker":           {[3]problem.Delays{{CPU: time.Second}, to(1), to(1)}, []string{"broker 1 is slow: it waits 1s for CPU time"}},
		"busy brokers":               {delays: [3]problem.Delays{{CPU: 50 * time.Millisecond}, to(1), to(1)}},
		"a peer that gave no report": {delays: [3]problem.Delays{to(4), to(4)}},
	} {
		found := slowBrokers(map[int32]problem.Delays{1: tt.delays[0], 2: tt.delays[1], 3: tt.delays[2]})
		if len(found) != len(tt.want) || len(found) > 0 && !strings.HasPrefix(found[0].Message, tt.want[0]) {
			t.Errorf("%s: got %+v, want %q", name, found, tt.want)
		}
	}
}
