package share

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/internal/share/inflight"
	"github.com/klamm/klamm/broker/internal/share/sharestate"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/storage"
)

const testLimit = 8 << 20

var testRules = inflight.Rules{LockDuration: time.Minute, DeliveryLimit: 5, MaxInFlight: 2000, Renew: true}

// newLimitedService does not run, so share partitions that get work keep it.
func newLimitedService() *Service {
	return New(Config{Share: config.Share{MaxSessions: 100}, PartitionBytes: testLimit, Static: config.FromMap(nil)}, zerolog.Nop())
}

// loadUpTo opens a session, and loads empty share partitions for it until it is refused.
func loadUpTo(t *testing.T, s *Service, group string, most int) (*Session, []*partition) {
	x := expecter(t)(nil)(s.Open(t.Context(), group, "m", nil))
	var loaded []*partition
	for len(loaded) < most && x.group.admits(s, toLoad, partitionBytes) {
		id := sharestate.Partition{Index: int32(len(loaded))}
		p := newPartition(s, x.group, id, nil, 0)
		p.window, p.loading, x.group.partitions[id] = inflight.Load(sharestate.State{}, testRules), false, p
		loaded = append(loaded, p)
	}
	return x, loaded
}

// deliver acquires one batch, and reports whether the limit has allowed that.
func deliver(x *Session, p *partition, records int64) bool {
	d := inflight.Demand{Member: x.member, MaxRecords: 1}
	next, _ := p.plan(time.Now(), d, testRules)
	read := replica.Outline{}
	read.Batches = []storage.BatchOutline{{Last: records - 1}}
	return next.ok && len(p.acquire(x, d, testRules, next.from, read)) > 0
}

func TestLargeGroupLeavesRoomForASmallOne(t *testing.T) {
	s := newLimitedService()
	large, loaded := loadUpTo(t, s, "large", 1<<20)
	if len(s.tasks) != 0 || s.memory.Used() > testLimit/2 {
		t.Fatalf("%d idle share partitions have %d goroutines and %d bytes", len(loaded), len(s.tasks), s.memory.Used())
	}
	busy := slices.IndexFunc(loaded, func(p *partition) bool { return !deliver(large, p, 1) })
	if _, usage := s.Memory(); busy < 100 || len(s.tasks) != busy || !usage.Reached {
		t.Errorf("%d share partitions deliver on %d goroutines, and health reports %+v", busy, len(s.tasks), usage)
	}
	small, loaded := loadUpTo(t, s, "small", 2)
	if len(loaded) != 2 || !deliver(small, loaded[0], 1) || !deliver(small, loaded[1], 1) {
		t.Error("the small group was refused")
	}
}

func TestFragmentingAcknowledgementsAreLimited(t *testing.T) {
	const records = 6000
	s := newLimitedService()
	var acknowledge []func(types ...int8) error
	for i := range 48 {
		x, loaded := loadUpTo(t, s, fmt.Sprint(i), 1)
		deliver(x, loaded[0], records)
		acknowledge = append(acknowledge, func(types ...int8) error {
			return loaded[0].acknowledge(x.member, testRules, []inflight.Ack{{Last: records - 1, Types: types}}).err
		})
	}
	refused := slices.IndexFunc(acknowledge, func(do func(...int8) error) bool {
		return errors.Is(do(slices.Repeat([]int8{inflight.Renew, inflight.Accept}, records/2)...), errNoRoomToAcknowledge)
	})
	if refused < 1 || s.memory.Used() > testLimit/4*3 {
		t.Fatalf("group %d was the first to be refused, at %d bytes", refused, s.memory.Used())
	}
	if err := acknowledge[refused](inflight.Accept); err != nil {
		t.Errorf("accepting all records at the limit: %v", err)
	}
}

func TestUnusedSharePartitionsGiveWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newLimitedService()
		x, loaded := loadUpTo(t, s, "g", 10)
		deliver(x, loaded[0], 1)
		time.Sleep(unusedAfter)
		_, _ = loaded[1].plan(time.Now(), inflight.Demand{MaxRecords: 1}, testRules)
		s.unloadUnused(t.Context())
		if len(x.group.partitions) != 2 || loaded[0].closed != nil || loaded[1].closed != nil {
			t.Errorf("%d share partitions are left, want the one with a lock and the one that is fetched from", len(x.group.partitions))
		}
		y, _ := loadUpTo(t, s, "closed", 10)
		y.Close()
		if used, want := s.memory.Used(), loaded[0].charged+partitionBytes; used != want || len(s.groups) != 1 {
			t.Errorf("%d groups are charged %d bytes, want %d", len(s.groups), used, want)
		}
	})
}
