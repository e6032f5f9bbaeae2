package broker

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/internal/wire/liveness"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

func imageOfBrokers(t *testing.T, count protocol.NodeID) *metadata.Image {
	var brokers []record.Record
	for id := range count {
		brokers = append(brokers, &record.RegisterBroker{BrokerID: id, BrokerEpoch: 7})
	}
	return imagetest.Delta(t, metadata.Empty(), brokers...).Apply(10, 1, 0)
}

// fakePeer responds to pings, except before frozenUntil.
type fakePeer struct {
	kafka, unreachable bool
	frozenUntil        atomic.Int64
}

func (p *fakePeer) Request(ctx context.Context, _ kmsg.Request) (kmsg.Response, error) {
	if p.unreachable {
		return nil, errors.New("connection reset")
	}
	if d := time.Until(time.Unix(0, p.frozenUntil.Load())); d > 0 && !wait.Sleep(ctx, d) {
		return nil, ctx.Err()
	}
	resp := kmsg.NewPtrApiVersionsResponse()
	if !p.kafka {
		liveness.MarkPing(&resp.UnknownTags)
	}
	return resp, nil
}

func (*fakePeer) Version(kmsg.Request) (int16, error) { return 0, nil }
func (*fakePeer) Close() error                        { return nil }

func (p *fakePeer) dial(context.Context, protocol.NodeID) (PeerConn, error) { return p, nil }

func TestOnlyAPeerThatHasAgreedIsReportedSilent(t *testing.T) {
	for name, tt := range map[string]struct {
		peer         *fakePeer
		frozen, want time.Duration
	}{
		"a frozen peer":        {new(fakePeer), 10 * time.Second, 2 * time.Second},
		"a short pause":        {new(fakePeer), 1900 * time.Millisecond, 0},
		"a Kafka broker":       {&fakePeer{kafka: true}, 10 * time.Second, 0},
		"a peer never reached": {&fakePeer{unreachable: true}, 10 * time.Second, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				img := imageOfBrokers(t, 2)
				m := newMonitor(&Config{Detection: Detection{Dial: tt.peer.dial}}, func() *metadata.Image { return img }, zerolog.Nop())
				ctx, stop := context.WithCancel(t.Context())
				var running sync.WaitGroup
				var reported time.Duration
				frozen := time.Now().Add(time.Second)
				running.Go(func() {
					m.run(ctx, func() {
						if reported == 0 {
							reported = time.Since(frozen)
						}
					})
				})
				time.Sleep(time.Second)
				synctest.Wait()
				tt.peer.frozenUntil.Store(frozen.Add(tt.frozen).UnixNano())
				time.Sleep(11 * time.Second)
				stop()
				running.Wait()
				if latest := m.latest.Load(); reported != tt.want || len(latest.Silent) > 0 {
					t.Errorf("reported after %v, want %v; the last report is %+v", reported, tt.want, latest)
				}
			})
		})
	}
}

func TestDelaysAndReportsShowAPeerThatNeverResponds(t *testing.T) {
	for name, tt := range map[string]struct {
		peer          *fakePeer
		wantUnreached bool
	}{"unreachable": {&fakePeer{unreachable: true}, true}, "Kafka": {&fakePeer{kafka: true}, false}, "healthy": {new(fakePeer), false}} {
		synctest.Test(t, func(t *testing.T) {
			img := imageOfBrokers(t, 2)
			cfg := &Config{SessionTimeout: time.Minute, Detection: Detection{Dial: tt.peer.dial, PollWrites: func() int { return 8 }}}
			b := &Broker{monitor: newMonitor(cfg, func() *metadata.Image { return img }, zerolog.Nop())}
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			go b.monitor.run(ctx, func() {})
			time.Sleep(20 * time.Second)
			synctest.Wait()
			report, delays := b.monitor.latest.Load(), b.Delays()
			if (len(report.Unreached) > 0) != tt.wantUnreached || (delays.Peers[1] > 0) != tt.wantUnreached || len(report.Silent) > 0 || delays.Disk != 2*time.Second {
				t.Errorf("%s: the report is %+v, and the delays are %+v", name, report, delays)
			}
		})
	}
}

func TestEveryBrokerOfALargeClusterIsPingedEqually(t *testing.T) {
	const brokers = 100
	img, pingers := imageOfBrokers(t, brokers), map[protocol.NodeID]int{}
	for id := range protocol.NodeID(brokers) {
		for _, peer := range pingedPeers(img, id) {
			pingers[peer.ID]++
		}
	}
	for id := range protocol.NodeID(brokers) {
		if pingers[id] != liveness.MaxPeers {
			t.Errorf("broker %d has %d pingers", id, pingers[id])
		}
	}
}

func TestHangingDiskIsReportedAndThenFenced(t *testing.T) {
	for _, tt := range []struct {
		early              bool
		brokers            protocol.NodeID
		pending            time.Duration
		reports, wantFence bool
	}{
		{true, 2, 4750 * time.Millisecond, false, false},
		{true, 2, 5 * time.Second, true, false},
		{true, 2, 9 * time.Second, true, true},
		{true, 1, time.Minute, false, false},
		{false, 2, 8 * time.Second, false, false},
		{false, 2, 9 * time.Second, true, true},
	} {
		cfg := Config{Detection: Detection{PollWrites: func() int { return int(tt.pending / pingInterval) }}}
		if tt.early {
			cfg.Detection.Dial = new(fakePeer).dial
		}
		b := New(cfg, zerolog.Nop())
		b.applied.image.Store(imageOfBrokers(t, tt.brokers))
		b.monitor.pollDisk()
		if report, wantFence := b.report(); (report != nil && report.DiskHang > 0) != tt.reports || wantFence != tt.wantFence {
			t.Errorf("%+v: got %+v and %v", tt, report, wantFence)
		}
	}
}

// A controller resigns when its node's disk hangs, and that sends a heartbeat while the monitor's tick is still running.
func TestHeartbeatThatAHangCausesReportsTheHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b *Broker
		polls, reports := 0, make(chan *liveness.Report, 1)
		ctx, stop := context.WithCancel(t.Context())
		b = New(Config{Detection: Detection{
			Dial: (&fakePeer{kafka: true}).dial,
			PollWrites: func() int {
				polls++
				return polls
			},
			DiskHangs: func() {
				report, _ := b.report()
				reports <- report
				stop()
			},
		}}, zerolog.Nop())
		b.applied.image.Store(imageOfBrokers(t, 2))
		b.monitor.run(ctx, func() {})
		if report := <-reports; report.DiskHang != diskHangTimeout {
			t.Errorf("the heartbeat reports a hang of %v, want %v", report.DiskHang, diskHangTimeout)
		}
	})
}

// The kernel throttles a writer in short pauses, so no single write hangs on a disk that is merely too slow.
func TestManySlowWritesAreReported(t *testing.T) {
	for _, tt := range []struct {
		every      int
		cpuDelay   time.Duration
		isReported bool
	}{{3, 0, true}, {10, 0, false}, {3, starvedTick, false}} {
		tick := 0
		b := New(Config{Detection: Detection{Dial: new(fakePeer).dial, PollWrites: func() int { return 1 - min(tick%tt.every, 1) }}}, zerolog.Nop())
		b.applied.image.Store(imageOfBrokers(t, 2))
		for ; tick <= 90; tick++ {
			b.monitor.cpuDelay.add(tt.cpuDelay)
			b.monitor.pollDisk()
		}
		if report, wantFence := b.report(); (report.DiskHang > 0) != tt.isReported || wantFence {
			t.Errorf("%+v: got %+v and %t", tt, report, wantFence)
		}
	}
}
