package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// cluster is an in-memory controller with its metadata log. It handles registrations and
// heartbeats, and publishes the resulting records.
type cluster struct {
	t     *testing.T
	began time.Time

	mu          sync.Mutex
	img         *metadata.Image
	subscribers []Subscriber
	events      []string

	duplicates int            // the number of registrations to refuse as duplicates
	refuse     protocol.Error // refuse all registrations
	silent     bool           // never respond
	same       bool           // registrations come from the incarnation that is already registered
	stale      bool           // the broker is no longer registered
	lag        time.Duration  // the delay until a record is published
	moves      time.Duration  // the duration of a controlled shutdown
	follow     bool           // permit a shutdown once the broker has applied it
	stopAt     time.Time
	lost       chan struct{} // Config.Lost, if a test sets it
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, began: time.Now(), img: metadata.Empty()}
	c.publish(&record.FeatureLevel{Name: "metadata.version", Level: 33})
	return c
}

func (c *cluster) event(format string, args ...any) {
	c.events = append(c.events, fmt.Sprintf("%v ", time.Since(c.began))+fmt.Sprintf(format, args...))
}

func (c *cluster) note(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.event(format, args...)
}

// publish appends records as one batch. The caller holds mu, except during set-up.
func (c *cluster) publish(records ...record.Record) {
	d := imagetest.Delta(c.t, c.img, records...)
	c.img = d.Apply(c.img.Offset()+int64(len(records)), 1, 0)
	for _, s := range c.subscribers {
		s.Publish(d, c.img)
	}
}

func (c *cluster) publishLater(records ...record.Record) {
	if c.lag == 0 {
		c.publish(records...)
		return
	}
	time.AfterFunc(c.lag, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.publish(records...)
	})
}

func (c *cluster) Subscribe(s Subscriber) {
	c.mu.Lock()
	defer c.mu.Unlock()
	d := imagetest.Delta(c.t, metadata.Empty(), slices.Collect(c.img.Records())...)
	c.subscribers = append(c.subscribers, s)
	s.Publish(d, c.img)
}

func (c *cluster) Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	wait.Sleep(ctx, time.Millisecond) // the round trip
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.silent {
		c.mu.Unlock()
		<-ctx.Done()
		c.mu.Lock()
		return nil, fmt.Errorf("%w: nobody there", protocol.ErrRequestTimedOut)
	}
	switch r := req.(type) {
	case *kmsg.BrokerRegistrationRequest:
		return c.register(r), nil
	case *kmsg.BrokerHeartbeatRequest:
		return c.heartbeat(r), nil
	}
	return nil, fmt.Errorf("no response to %T", req)
}

func (c *cluster) register(r *kmsg.BrokerRegistrationRequest) *kmsg.BrokerRegistrationResponse {
	switch {
	case c.refuse != protocol.None:
		return &kmsg.BrokerRegistrationResponse{ErrorCode: int16(c.refuse), BrokerEpoch: -1}
	case c.duplicates > 0:
		c.duplicates--
		return &kmsg.BrokerRegistrationResponse{ErrorCode: int16(protocol.ErrDuplicateBrokerRegistration), BrokerEpoch: -1}
	}
	if c.same {
		c.event("register again")
		b, _ := c.img.Broker(protocol.NodeID(r.BrokerID))
		return &kmsg.BrokerRegistrationResponse{BrokerEpoch: int64(b.Epoch)}
	}
	epoch := c.img.Offset() + 1
	c.event("register previous=%d", r.PreviousBrokerEpoch)
	c.publishLater(&record.RegisterBroker{
		BrokerID: protocol.NodeID(r.BrokerID), IncarnationID: r.IncarnationID, BrokerEpoch: protocol.BrokerEpoch(epoch), Fenced: true,
	})
	return &kmsg.BrokerRegistrationResponse{BrokerEpoch: epoch}
}

func (c *cluster) heartbeat(r *kmsg.BrokerHeartbeatRequest) *kmsg.BrokerHeartbeatResponse {
	if c.stale {
		c.event("heartbeat of a stale epoch")
		return &kmsg.BrokerHeartbeatResponse{ErrorCode: int16(protocol.ErrStaleBrokerEpoch)}
	}
	b, ok := c.img.Broker(protocol.NodeID(r.BrokerID))
	if !ok || int64(b.Epoch) != r.BrokerEpoch {
		c.t.Errorf("heartbeat of epoch %d, registered is %+v", r.BrokerEpoch, b)
	}
	c.event("heartbeat offset=%d fence=%v shutdown=%v", r.CurrentMetadataOffset, r.WantFence, r.WantShutdown)
	for _, dir := range r.OfflineLogDirs {
		c.event("without directory %d", dir[0])
	}
	fenced := b.Fenced
	if fenced && !r.WantFence {
		c.publishLater(&record.BrokerRegistrationChange{BrokerID: b.ID, BrokerEpoch: b.Epoch, Fenced: -1})
		fenced = false
	}
	resp := &kmsg.BrokerHeartbeatResponse{IsCaughtUp: true, IsFenced: fenced}
	if r.WantShutdown {
		if c.stopAt.IsZero() {
			c.stopAt = time.Now().Add(c.moves)
		}
		resp.ShouldShutdown = !time.Now().Before(c.stopAt)
		if c.follow {
			resp.ShouldShutdown = b.InControlledShutdown && r.CurrentMetadataOffset >= c.img.Offset()
			if !b.InControlledShutdown {
				handover := []record.Record{&record.BrokerRegistrationChange{BrokerID: b.ID, BrokerEpoch: b.Epoch, InControlledShutdown: 1}}
				for t, p := range c.img.PartitionsOn(b.ID) {
					change := &record.PartitionChange{TopicID: t.ID, Leader: protocol.NoNode, LeaderRecovery: record.RecoveryUnchanged}
					if len(p.ISR) > 1 {
						change.Leader, change.ISR = p.ISR[1], p.ISR[1:]
					}
					handover = append(handover, change)
				}
				c.publishLater(handover...)
			}
		}
	}
	return resp
}

func (c *cluster) printed() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return strings.Join(c.events, "\n")
}

// replicas records the calls of Apply.
type replicas struct {
	cluster *cluster
	takes   time.Duration
}

func (r *replicas) Apply(_ *metadata.Delta, img *metadata.Image) {
	time.Sleep(r.takes)
	r.cluster.event("apply offset=%d", img.Offset()) // mu is held by publish
}

func (c *cluster) config() Config {
	return Config{
		NodeID: 1, ClusterID: "c", PreviousEpoch: -1, ControlledShutdown: true,
		Controller: c, Requests: c, Subscribe: c.Subscribe, Replicas: &replicas{cluster: c},
		Load: func(context.Context, *metadata.Image) error {
			c.note("load")
			return nil
		},
	}
}

// startBroker runs a broker until stop is called, which returns Run's error.
func startBroker(t *testing.T, cfg Config) (b *Broker, stop func() error) {
	b = New(cfg, zerolog.Nop())
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	end := make(chan error, 1)
	go func() { end <- b.Run(ctx) }()
	return b, func() error {
		cancel()
		return <-end
	}
}

func compare(t *testing.T, got, want string) {
	t.Helper()
	if want = strings.TrimSpace(want); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

// The start waits for no timer. It takes only two requests of a millisecond each.
func TestStartAndStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		b, stop := startBroker(t, c.config())
		<-b.Serving()
		if b.State() != Running || b.Epoch() != 1 {
			t.Errorf("state %v, epoch %d", b.State(), b.Epoch())
		}
		self, ok := b.Image().Broker(1)
		if !ok || self.Fenced {
			t.Errorf("serves, but its own image has %+v", self)
		}
		if err := stop(); err != nil {
			t.Error(err)
		}
		if b.State() != ShuttingDown {
			t.Errorf("state %v after the stop", b.State())
		}
		compare(t, c.printed(), `
1ms register previous=-1
1ms load
1ms apply offset=1
2ms heartbeat offset=1 fence=false shutdown=false
2ms apply offset=2
3ms heartbeat offset=2 fence=false shutdown=true`)
	})
}

// When the metadata lags behind the responses, the broker waits for the metadata rather than for
// its next heartbeat. It serves once its image shows it as unfenced.
func TestStartFollowsTheMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.lag = 20 * time.Millisecond
		cfg := c.config()
		cfg.Replicas = &replicas{cluster: c, takes: 5 * time.Millisecond}
		b, stop := startBroker(t, cfg)
		<-b.Serving()
		c.note("serving")
		_ = stop()
		got := strings.Join(slices.DeleteFunc(strings.Split(c.printed(), "\n"), func(s string) bool { return strings.Contains(s, "shutdown=true") }), "\n")
		compare(t, got, `
1ms register previous=-1
21ms load
26ms apply offset=1
27ms heartbeat offset=1 fence=false shutdown=false
52ms apply offset=2
52ms serving`)
	})
}

// The session must not expire during a long log recovery.
func TestHeartbeatsDuringRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		cfg := c.config()
		cfg.Load = func(context.Context, *metadata.Image) error {
			time.Sleep(5 * time.Second)
			return nil
		}
		b, stop := startBroker(t, cfg)
		<-b.Serving()
		_ = stop()
		compare(t, c.printed(), `
1ms register previous=-1
2.002s heartbeat offset=1 fence=true shutdown=false
4.003s heartbeat offset=1 fence=true shutdown=false
5.001s apply offset=1
5.002s heartbeat offset=1 fence=false shutdown=false
5.002s apply offset=2
5.003s heartbeat offset=2 fence=false shutdown=true`)
	})
}

func TestHeartbeatsWhileRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		b, stop := startBroker(t, c.config())
		<-b.Serving()
		time.Sleep(7 * time.Second)
		synctest.Wait()
		if n := strings.Count(c.printed(), "heartbeat"); n != 4 {
			t.Errorf("%d heartbeats in 7s, want one every 2s:\n%s", n, c.printed())
		}
		_ = stop()
	})
}

// A broker sends a heartbeat when its connection ends, but does not spin if every connection ends
// at once.
func TestHeartbeatWhenTheConnectionEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		cfg := c.config()
		ended := make(chan struct{})
		var mu sync.Mutex
		cfg.Ended = func() <-chan struct{} {
			mu.Lock()
			defer mu.Unlock()
			return ended
		}
		b, stop := startBroker(t, cfg)
		<-b.Serving()
		time.Sleep(500 * time.Millisecond)
		heard := func() int {
			synctest.Wait()
			c.mu.Lock()
			defer c.mu.Unlock()
			return len(c.events)
		}
		before := heard()
		mu.Lock()
		close(ended)
		mu.Unlock()
		time.Sleep(2 * time.Millisecond)
		if n := heard() - before; n != 1 {
			t.Errorf("%d heartbeats at the end of a connection, want 1", n)
		}
		time.Sleep(time.Second)
		if n := heard() - before; n > 12 {
			t.Errorf("%d heartbeats in a second in which each connection ends", n)
		}
		_ = stop()
	})
}

// A new controller gets a heartbeat at once, because it detects this process's exit through that
// connection.
func TestHeartbeatToAnotherController(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		cfg := c.config()
		moved := make(chan struct{})
		var mu sync.Mutex
		cfg.Moved = func() <-chan struct{} {
			mu.Lock()
			defer mu.Unlock()
			return moved
		}
		b, stop := startBroker(t, cfg)
		<-b.Serving()
		time.Sleep(500 * time.Millisecond)
		heard := func() int {
			c.mu.Lock()
			defer c.mu.Unlock()
			return len(c.events)
		}
		before := heard()
		mu.Lock()
		close(moved)
		moved = make(chan struct{})
		mu.Unlock()
		time.Sleep(2 * time.Millisecond)
		synctest.Wait()
		if n := heard() - before; n != 1 {
			t.Errorf("%d heartbeats at a change of the controller, want 1", n)
		}
		_ = stop()
	})
}

// A failed directory is reported at once, and in every later heartbeat.
func TestFailedDirectoryIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		cfg := c.config()
		cfg.LogDirs = []protocol.UUID{{8}, {9}}
		b, stop := startBroker(t, cfg)
		<-b.Serving()
		b.DirFailed(protocol.UUID{8})
		time.Sleep(5 * time.Second)
		synctest.Wait()
		if n := strings.Count(c.printed(), "without directory 8"); n != 3 {
			t.Errorf("reported %d times in 5s, want at once and every 2s:\n%s", n, c.printed())
		}
		if dirs := b.registration().LogDirs; len(dirs) != 1 || dirs[0] != (protocol.UUID{9}) {
			t.Errorf("registers directories %v", dirs)
		}
		_ = stop()
	})
}

// A broker registers again when metadata.version is raised to a level that has directories.
func TestDirectoriesAreRegisteredWhenTheyAreKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.publish(&record.FeatureLevel{Name: "metadata.version", Level: 16})
		cfg := c.config()
		// Until it has subscribed, the broker has the empty image, whose level is the latest.
		cfg.Subscribe = func(s Subscriber) {
			time.Sleep(time.Second)
			c.Subscribe(s)
		}
		b, stop := startBroker(t, cfg)
		time.Sleep(time.Minute)
		if !wait.IsClosed(b.Serving()) {
			t.Error("the broker does not serve")
		}
		if n := strings.Count(c.printed(), "register "); n != 1 {
			t.Errorf("%d registrations before the level is raised, want 1", n)
		}
		c.mu.Lock()
		c.same = true
		c.publish(&record.FeatureLevel{Name: "metadata.version", Level: 17})
		c.mu.Unlock()
		time.Sleep(time.Minute)
		synctest.Wait()
		if n := strings.Count(c.printed(), "register "); n != 2 {
			t.Errorf("%d registrations, want 2:\n%s", n, c.printed())
		}
		_ = stop()
	})
}

func TestDuplicateRegistrationIsTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.duplicates = 5
		b, stop := startBroker(t, c.config())
		<-b.Serving()
		if took := time.Since(c.began); took > 2*time.Second {
			t.Errorf("registered after %v", took)
		}
		_ = stop()
	})
}

func TestFailedRegistrationNamesTheReason(t *testing.T) {
	for _, test := range []struct {
		name   string
		set    func(*cluster)
		within time.Duration
		want   string
	}{
		{"another cluster", func(c *cluster) { c.refuse = protocol.ErrInconsistentClusterID }, time.Second, "INCONSISTENT_CLUSTER_ID: cluster ID mismatch: the controllers belong to another cluster"},
		{"too old", func(c *cluster) { c.refuse = protocol.ErrUnsupportedVersion }, time.Second, "UNSUPPORTED_VERSION: the cluster has finalized"},
		{"twin", func(c *cluster) { c.duplicates = 1 << 30 }, 61 * time.Second, "timed out after 1m0s: DUPLICATE_BROKER_REGISTRATION: a broker with this node.id still has a session"},
		{"nobody", func(c *cluster) { c.silent = true }, 61 * time.Second, "timed out after 1m0s: REQUEST_TIMED_OUT: nobody there"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t)
			test.set(c)
			b := New(c.config(), zerolog.Nop())
			err := b.Run(t.Context())
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("%s: got %v, want %q", test.name, err, test.want)
			}
			if took := time.Since(c.began); took > test.within {
				t.Errorf("%s: took %v", test.name, took)
			}
			if wait.IsClosed(b.Serving()) {
				t.Errorf("%s: serves", test.name)
			}
		})
	}
}

func TestRegistrationRequest(t *testing.T) {
	rack := "r1"
	b := New(Config{
		NodeID: 7, ClusterID: "c", Rack: &rack, PreviousEpoch: 42,
		Endpoints: []record.Endpoint{{Name: "PLAINTEXT", Host: "h", Port: 9092, SecurityProtocol: 0}},
		LogDirs:   []protocol.UUID{{9}, {3}},
	}, zerolog.Nop())
	req := b.registration()
	if req.BrokerID != 7 || req.ClusterID != "c" || *req.Rack != rack || req.PreviousBrokerEpoch != 42 || req.IncarnationID == [16]byte{} {
		t.Errorf("got %+v", req)
	}
	if len(req.LogDirs) != 2 || req.LogDirs[0][0] != 3 || len(req.Listeners) != 1 || req.Listeners[0].Port != 9092 {
		t.Errorf("got dirs %v, listeners %v", req.LogDirs, req.Listeners)
	}
	if len(req.Features) != 8 || req.Features[3].Name != "metadata.version" || req.Features[3].MaxSupportedVersion != 33 || req.Features[7].Name != "klamm.cluster.version" {
		t.Errorf("got features %v", req.Features)
	}
	again := New(b.cfg, zerolog.Nop()).registration()
	if again.IncarnationID == req.IncarnationID {
		t.Error("two incarnations have the same ID")
	}
}

// Moving leaderships takes time. The broker sends heartbeats often enough to stop soon afterwards.
func TestControlledShutdownWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.moves = 700 * time.Millisecond
		b, stop := startBroker(t, c.config())
		<-b.Serving()
		begin := time.Now()
		if err := stop(); err != nil {
			t.Error(err)
		}
		if took := time.Since(begin); took < 700*time.Millisecond || took > 800*time.Millisecond {
			t.Errorf("took %v, want a little more than 700ms", took)
		}
	})
}

// The controller permits the shutdown once the broker has applied the move of its leaderships. The
// broker reports that at once, whether it happens before or after the first response.
func TestControlledShutdownFollowsTheMetadata(t *testing.T) {
	for _, lag := range []time.Duration{0, 7 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t)
			c.follow, c.lag = true, lag
			b, stop := startBroker(t, c.config())
			<-b.Serving()
			begin := time.Now()
			if err := stop(); err != nil {
				t.Error(err)
			}
			if took := time.Since(begin); took != lag+2*time.Millisecond {
				t.Errorf("took %v, want two requests of 1ms and the %v of the log", took, lag)
			}
		})
	}
}

// The coordinators prepare their move before the controller moves anything. If they have clients,
// the broker keeps responding for a while, unless it is the only broker.
func TestCoordinatorsRetireBeforeTheHandover(t *testing.T) {
	for _, test := range []struct {
		name          string
		alone, sought bool
		takes, want   time.Duration
		events        string
	}{
		{"sought", false, true, 10 * time.Millisecond, 511 * time.Millisecond, "retire\nheartbeat offset=3 fence=false shutdown=true"},
		{"not sought", false, false, 10 * time.Millisecond, 11 * time.Millisecond, "retire\nheartbeat offset=3 fence=false shutdown=true"},
		{"takes too long", false, true, time.Hour, 1501 * time.Millisecond, "retire\nheartbeat offset=3 fence=false shutdown=true"},
		{"alone", true, true, 0, time.Millisecond, "heartbeat offset=3 fence=false shutdown=true"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t)
			cfg := c.config()
			cfg.Retire = func(ctx context.Context) bool {
				c.note("retire")
				wait.Sleep(ctx, test.takes)
				return test.sought
			}
			b, stop := startBroker(t, cfg)
			<-b.Serving()
			c.mu.Lock()
			c.publish(&record.RegisterBroker{BrokerID: 2, BrokerEpoch: 3, Fenced: test.alone})
			c.mu.Unlock()
			synctest.Wait() // until it is applied
			c.mu.Lock()
			c.events, c.began = nil, time.Now()
			c.mu.Unlock()
			if err := stop(); err != nil {
				t.Error(test.name, err)
			}
			took := time.Since(c.began)
			if took < test.want || took > test.want+10*time.Millisecond {
				t.Errorf("%s: took %v, want %v", test.name, took, test.want)
			}
			var events []string
			for _, e := range strings.Split(c.printed(), "\n") {
				_, e, _ = strings.Cut(e, " ")
				events = append(events, e)
			}
			if got := strings.Join(events, "\n"); got != test.events {
				t.Errorf("%s: got:\n%s\nwant:\n%s", test.name, got, test.events)
			}
		})
	}
}

func TestStopWithoutAController(t *testing.T) {
	for _, test := range []struct {
		name string
		set  func(*cluster)
		want time.Duration
	}{
		{"silent", func(c *cluster) { c.silent = true }, 5 * time.Second},
		{"never done", func(c *cluster) { c.moves = time.Hour }, 30 * time.Second},
		{"unregistered", func(c *cluster) { c.stale = true }, 2 * time.Millisecond},
		{"log lost", func(c *cluster) { c.silent = true; close(c.lost) }, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t)
			c.lost = make(chan struct{})
			cfg := c.config()
			cfg.Lost = c.lost
			b, stop := startBroker(t, cfg)
			<-b.Serving()
			c.mu.Lock()
			test.set(c)
			c.mu.Unlock()
			begin := time.Now()
			if err := stop(); err != nil {
				t.Error(test.name, err)
			}
			if took := time.Since(begin); took < test.want/2 || took > test.want+test.want/2 {
				t.Errorf("%s: took %v, want about %v", test.name, took, test.want)
			}
		})
	}
}

// A broker stops at once at any point of its start.
func TestStopDuringStart(t *testing.T) {
	for _, after := range []time.Duration{0, 500 * time.Microsecond, time.Millisecond, 1500 * time.Microsecond, 25 * time.Millisecond, 60 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t)
			c.lag = 20 * time.Millisecond
			cfg := c.config()
			cfg.Load = func(ctx context.Context, _ *metadata.Image) error {
				wait.Sleep(ctx, 30*time.Millisecond)
				return ctx.Err()
			}
			_, stop := startBroker(t, cfg)
			time.Sleep(after)
			begin := time.Now()
			if err := stop(); err != nil {
				t.Errorf("after %v: %v", after, err)
			}
			if took := time.Since(begin); took > 30*time.Millisecond {
				t.Errorf("after %v: stop took %v", after, took)
			}
			time.Sleep(time.Second) // for records that are still in flight
		})
	}
}

// The caller needs the broker epoch to keep the logs marked as clean.
func TestStopWaitsBrieflyForARegistrationInFlight(t *testing.T) {
	for _, silent := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t)
			c.silent = silent
			cfg := c.config()
			cfg.PreviousEpoch = 42
			b, stop := startBroker(t, cfg)
			synctest.Wait() // the request is on its way
			began := time.Now()
			err := stop()
			if registered := b.Epoch() >= 0; registered == silent || !silent && err != nil || time.Since(began) > 2*time.Second {
				t.Errorf("silent controller %t: epoch %d and %v after %v", silent, b.Epoch(), err, time.Since(began))
			}
			time.Sleep(time.Second) // for records that are still in flight
		})
	}
}

// The caller can mark the shutdown as clean only if Load has completed.
func TestStopDuringLoadInterruptsOnlyARecovery(t *testing.T) {
	for previous, want := range map[protocol.BrokerEpoch]error{-1: context.Canceled, 42: nil} {
		synctest.Test(t, func(t *testing.T) {
			cfg, loading := newCluster(t).config(), make(chan struct{})
			var got error
			cfg.PreviousEpoch = previous
			cfg.Load = func(ctx context.Context, _ *metadata.Image) error {
				close(loading)
				wait.Sleep(ctx, time.Second)
				got = ctx.Err()
				return got
			}
			_, stop := startBroker(t, cfg)
			<-loading
			if err := stop(); err != nil {
				t.Error(err)
			}
			if !errors.Is(got, want) {
				t.Errorf("previous epoch %d: Load ended with %v, want %v", previous, got, want)
			}
		})
	}
}

func TestFailureStopsTheBroker(t *testing.T) {
	broken := errors.New("disk is gone")
	for _, test := range []struct {
		name string
		set  func(*Config)
	}{
		{"load", func(cfg *Config) { cfg.Load = func(context.Context, *metadata.Image) error { return broken } }},
		{"background", func(cfg *Config) {
			cfg.Background = []func(context.Context) error{func(context.Context) error {
				time.Sleep(3 * time.Second)
				return broken
			}}
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			cfg := newCluster(t).config()
			test.set(&cfg)
			if err := New(cfg, zerolog.Nop()).Run(t.Context()); !errors.Is(err, broken) {
				t.Errorf("%s: got %v", test.name, err)
			}
		})
	}
}

// Background tasks run until the controlled shutdown ends, because the moving leaderships need
// them.
func TestBackgroundOutlivesTheControlledShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.moves = time.Second
		cfg := c.config()
		var ended time.Time
		cfg.Background = []func(context.Context) error{func(ctx context.Context) error {
			<-ctx.Done()
			ended = time.Now()
			return ctx.Err()
		}}
		b, stop := startBroker(t, cfg)
		<-b.Serving()
		begin := time.Now()
		if err := stop(); err != nil {
			t.Error(err)
		}
		if ended.Sub(begin) < time.Second {
			t.Errorf("background ended %v after the stop began", ended.Sub(begin))
		}
	})
}
