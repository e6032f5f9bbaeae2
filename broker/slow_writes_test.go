package broker

import (
	"context"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol/server"
)

// fakeDisk returns the age of its oldest pending write at a time.
type fakeDisk func(now time.Duration) time.Duration

const (
	diskTestLength = 150 * time.Second
	never          = time.Duration(0)
)

func healthyDisk(time.Duration) time.Duration { return 0 }

// stalledDisk has one write, which is pending between two times.
func stalledDisk(from, to time.Duration) fakeDisk {
	return func(now time.Duration) time.Duration {
		if now < from || now > to {
			return 0
		}
		return now - from
	}
}

// throttledDisk begins a write in each period.
func throttledDisk(write, period time.Duration) fakeDisk {
	return func(now time.Duration) time.Duration { return stalledDisk(0, write)(now % period) }
}

// localPeer passes pings to a broker's handler.
type localPeer struct {
	fakePeer
	versions server.API
}

func (p *localPeer) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return p.versions.Handle(ctx, &server.Request{Body: req, Conn: new(server.Conn)}).Response, nil
}

// diskActions has the times at which a broker first takes each action, or never.
type diskActions struct{ reports, asksForFence time.Duration }

// runOnDisks ticks the monitors of three brokers that ping each other.
func runOnDisks(t *testing.T, disks [3]fakeDisk) (actions [3]diskActions, resigns [3]bool) {
	var now time.Duration
	var brokers [3]*Broker
	for i, disk := range disks {
		brokers[i] = New(Config{Detection: Detection{
			Dial:       new(fakePeer).dial,
			PollWrites: func() int { return int(disk(now) / pingInterval) },
			DiskHangs:  func() { resigns[i] = true },
		}}, zerolog.Nop())
		brokers[i].applied.image.Store(imageOfBrokers(t, 3))
		brokers[i].monitor.peers = []*pinger{{}, {}}
	}
	for ; now < diskTestLength; now += pingInterval {
		for i, b := range brokers {
			for j, p := range b.monitor.peers {
				if _, err := p.ping(t.Context(), &localPeer{versions: brokers[(i+j+1)%3].withPings(server.API{})}); err != nil {
					t.Fatal(err)
				}
			}
			b.monitor.pollDisk()
			report, wantFence := b.report()
			if report.DiskHang > 0 && actions[i].reports == never {
				actions[i].reports = now
			}
			if wantFence && actions[i].asksForFence == never {
				actions[i].asksForFence = now
			}
		}
	}
	return actions, resigns
}

func TestBrokerReportsOnlyADiskThatIsClearlySlowerThanAPeers(t *testing.T) {
	const ms, s = time.Millisecond, time.Second
	dead, short, long := stalledDisk(0, diskTestLength), stalledDisk(0, 3500*ms), stalledDisk(0, 30*s)
	busy, blip := throttledDisk(500*ms, s), stalledDisk(0, 500*ms)
	for name, tt := range map[string]struct {
		disks [3]fakeDisk
		want  [3]diskActions
	}{
		"one dead disk":                      {[3]fakeDisk{dead, healthyDisk, healthyDisk}, [3]diskActions{{5 * s, 9 * s}}},
		"two dead disks":                     {[3]fakeDisk{dead, dead, healthyDisk}, [3]diskActions{{5 * s, 9 * s}, {5 * s, 9 * s}}},
		"a dead disk after a short stall":    {[3]fakeDisk{dead, short, short}, [3]diskActions{{7250 * ms, 9 * s}}},
		"a dead disk after a long stall":     {[3]fakeDisk{dead, long, long}, [3]diskActions{{60250 * ms, 60250 * ms}}},
		"a dead disk beside busy disks":      {[3]fakeDisk{dead, busy, busy}, [3]diskActions{{5 * s, 9 * s}}},
		"a throttled disk after a blip":      {[3]fakeDisk{busy, blip, blip}, [3]diskActions{{9500 * ms, never}}},
		"a stall that lasts":                 {disks: [3]fakeDisk{dead, dead, dead}},
		"a stall that some notice later":     {disks: [3]fakeDisk{dead, stalledDisk(3*s, diskTestLength), stalledDisk(3*s, diskTestLength)}},
		"a stall that ends later on one":     {disks: [3]fakeDisk{stalledDisk(0, 40*s), long, long}},
		"disks whose writes are all long":    {disks: [3]fakeDisk{throttledDisk(12*s, 13*s), throttledDisk(7*s, 10*s), throttledDisk(8*s, 30*s)}},
		"disks that are throttled unequally": {disks: [3]fakeDisk{throttledDisk(1500*ms, 2*s), throttledDisk(s, 3*s), throttledDisk(s, 3*s)}},
	} {
		got, resigns := runOnDisks(t, tt.disks)
		if got != tt.want {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
		for i, want := range tt.want {
			if resigns[i] != (want.asksForFence != never) {
				t.Errorf("%s: broker %d resigns: %t", name, i, resigns[i])
			}
		}
	}
}
