package fetcher

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/protocol"
)

func TestPartitionsThatAreBehindShareTheResponse(t *testing.T) {
	const mib = 1 << 20
	for name, tt := range map[string]struct {
		fixed        bool
		lane         lane
		roundTrip    time.Duration // a second by default
		throttled    bool
		behind       int
		total, grown int32
	}{
		"one":                            {behind: 1, total: 10 * mib, grown: 9 * mib},
		"one, nearby":                    {roundTrip: time.Millisecond, behind: 1, total: 10 * mib, grown: mib},
		"three":                          {behind: 3, total: 10 * mib, grown: 3 * mib},
		"more than fit":                  {behind: 30, total: 10 * mib, grown: mib},
		"replica.fetch.max.bytes is set": {fixed: true, behind: 1, total: 10 * mib, grown: mib},
		"throttled, nearby":              {lane: laneThrottled, roundTrip: time.Millisecond, behind: 1, total: mib, grown: mib},
		"throttled, far away":            {lane: laneThrottled, roundTrip: 125 * time.Millisecond, behind: 1, total: 5 * mib, grown: 5 * mib},
		"throttled, with slow fetches":   {lane: laneThrottled, behind: 1, total: 5 * mib, grown: 5 * mib},
		"throttled again after its sync": {throttled: true, roundTrip: 125 * time.Millisecond, behind: 1, total: 10 * mib, grown: 5 * mib},
	} {
		pool := New(Config{PartitionBytesGrow: !tt.fixed}, zerolog.Nop())
		pool.cfg.Throttle.Set(20 * mib)
		f := newFetcher(pool, share{lane: tt.lane})
		f.backlogFetches = fetchesBeforeGrowth
		f.noteRoundTrip(tt.roundTrip)
		f.noteRoundTrip(time.Second)
		targets := []target{{entry: new(entry)}}
		f.noteRecords(targets[0], 1000)
		for i := range tt.behind {
			targets = append(targets, target{new(entry), replica.Position{Throttled: tt.throttled || tt.lane == laneThrottled}})
			f.noteRecords(targets[i+1], mib-1000)
		}
		got := f.limits(targets)
		if got.total != tt.total || got.of(targets[0]) != mib || got.of(targets[1]) != tt.grown {
			t.Errorf("%s: the limits are %+v, want %d in all and %d for each", name, got, tt.total, tt.grown)
		}
		pool.Close()
	}
}

func TestHeldFetchesDoNotMakeANearbyLeaderLookDistant(t *testing.T) {
	const mib = 1 << 20
	for roundTrip, wantGrown := range map[time.Duration]int{time.Millisecond: 0, 30 * time.Millisecond: 20 - fetchesBeforeGrowth} {
		pool := New(Config{PartitionBytesGrow: true}, zerolog.Nop())
		f, targets := newFetcher(pool, share{}), []target{{entry: new(entry)}}
		for range 20 { // the leader has no records yet
			f.limits(targets)
			f.noteRoundTrip(pool.cfg.MaxWait)
		}
		f.noteRecords(targets[0], mib)
		grown := 0
		for range 20 {
			if f.limits(targets).of(targets[0]) > mib {
				grown++
			}
			f.noteRoundTrip(roundTrip)
		}
		if grown != wantGrown {
			t.Errorf("%d fetches have grown at a round trip of %v, want %d", grown, roundTrip, wantGrown)
		}
		pool.Close()
	}
}

func TestLargeResponsesDoNotMakeANearbyLeaderLookDistant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const mib = 1 << 20
		pool := New(Config{
			PartitionBytesGrow: true,
			Addr:               func(protocol.NodeID) (string, bool) { return "leader:9092", true },
			Dial: func(context.Context, string) (Conn, error) {
				time.Sleep(time.Millisecond) // the handshake, on the fake clock
				return nil, nil
			},
		}, zerolog.Nop())
		defer pool.Close()
		f, targets := newFetcher(pool, share{}), []target{{entry: new(entry)}}
		if err := f.connect(); err != nil {
			t.Fatal(err)
		}
		f.noteRecords(targets[0], mib)
		for range 2 * fetchesBeforeGrowth {
			if got := f.limits(targets).of(targets[0]); got != mib {
				t.Fatalf("the partition's limit has grown to %d", got)
			}
			f.noteRoundTrip(10 * time.Millisecond)
		}
	})
}
