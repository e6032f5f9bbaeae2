package quorum

import (
	"maps"
	"testing"
	"time"

	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/telemetry"
)

func TestRaftRatesCoverTheLastThirtySeconds(t *testing.T) {
	var rates raftRates
	now, end, stats := time.Now(), int64(5000), raftlog.Stats{}
	run := func(seconds int, role raftlog.Role, perSecond int64, want map[*telemetry.Family]float64) {
		t.Helper()
		for range seconds {
			now, end, stats.Role = now.Add(time.Second), end+perSecond, role
			if role == raftlog.Leader {
				stats.Commits, stats.CommitTime = stats.Commits+2, stats.CommitTime+time.Second
			}
			rates.add(now, end, stats)
		}
		got := make(map[*telemetry.Family]float64)
		rates.emit(func(f *telemetry.Family, value float64, _ ...string) { got[f] = value })
		if !maps.Equal(got, want) {
			t.Errorf("after %d s as %s: got %v, want %v", seconds, role, got, want)
		}
	}
	run(1, raftlog.Follower, 4, nil)
	run(40, raftlog.Follower, 4, map[*telemetry.Family]float64{raftAppendRate: 0, raftFetchRate: 4})
	run(15, raftlog.Leader, 10, map[*telemetry.Family]float64{raftAppendRate: 5, raftFetchRate: 2, raftCommitLatency: 500})
	run(30, raftlog.Observer, -1, map[*telemetry.Family]float64{raftAppendRate: 0, raftFetchRate: 0}) // truncations
}
