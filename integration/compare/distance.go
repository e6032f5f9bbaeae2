package main

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/integration/internal/delaylink"
)

// distantLocalhost is the address under which the nodes of a distant setup reach each other.
var distantLocalhost = netip.MustParseAddr("127.74.0.1")

const (
	replicationPortOffset = 60
	// joinLimit ends the wait for a follower that is unfenced but not in sync. It may never join.
	joinLimit = 10 * time.Second
)

var (
	joinAfterUnfencing = measure{metric: "unfenced to in sync ms", label: "unfenced to in sync, ms"}
	joinAfterStart     = measure{metric: "start to in sync ms", label: "start to in sync, ms"}
	newLeaders         = measure{metric: "new leaders ms", label: "until new leaders, ms"}
)

// distantSettings route the traffic between three nodes through the relay. Clients have no delay.
func distantSettings(port int) []string {
	listeners := func(host netip.Addr) string {
		return fmt.Sprintf("REPLICATION://%[1]s:%[2]d@INDEX@,PLAINTEXT://localhost:%[3]d@INDEX@,CONTROLLER://%[1]s:%[4]d@INDEX@",
			host, (port+replicationPortOffset)/10, port/10, (port+100)/10)
	}
	return []string{
		"listeners=" + listeners(delaylink.Localhost),
		"advertised.listeners=" + listeners(distantLocalhost),
		"listener.security.protocol.map=REPLICATION:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
		"inter.broker.listener.name=REPLICATION",
		fmt.Sprintf("controller.quorum.voters=1@%[1]s:%[2]d,2@%[1]s:%[3]d,3@%[1]s:%[4]d", distantLocalhost, port+100, port+101, port+102),
		// The kernel sizes the buffers, which is klamm's default. Kafka's fixed sizes would limit its rate.
		"socket.send.buffer.bytes=-1",
		"socket.receive.buffer.bytes=-1",
		"replica.socket.receive.buffer.bytes=-1",
	}
}

// distanceGroup measures the throughput first, because the other cases restart a node, and a new JVM is slow.
func (s *suite) distanceGroup() caseGroup {
	on := &setup{nodes: 3, distant: true, warmup: s.warmup / 4}
	// Like the measured load, this load is not idempotent. It runs before any round trip is set.
	on.standIn = new(producing("", on, 16<<10, false))

	// The producers keep 40 MiB in flight, so that replication is the limit. They need several
	// connections, because Kafka handles one request of a connection at a time.
	rate := saturating(3, 1<<20, false)
	rate.partitions, rate.writers = 1, 8
	return caseGroup{name: "distance", outages: true, cases: []suiteCase{
		{
			name:     "30 ms, one partition",
			setup:    on,
			run:      s.servers.atDistance(30*time.Millisecond, rate.run),
			duration: 3 * time.Second,
			leadIn:   time.Second,
			measures: []measure{throughput},
		},
		{
			name:     "30 ms, follower restarted",
			setup:    on,
			run:      s.servers.atDistance(30*time.Millisecond, restartFollower),
			measures: []measure{joinAfterUnfencing, joinAfterStart},
		},
		{
			name:     "100 ms, active controller killed",
			setup:    on,
			run:      s.servers.atDistance(100*time.Millisecond, killActiveController),
			measures: []measure{newLeaders},
		},
	}}
}

// atDistance sets the round trip between the nodes before each run.
func (s *servers) atDistance(roundTrip time.Duration, run runFunc) runFunc {
	return func(tg *target, duration time.Duration) ([]metric, error) {
		s.mu.Lock()
		err := s.relay.SetRoundTrip(delaylink.Localhost, distantLocalhost, roundTrip)
		s.mu.Unlock()
		if err != nil {
			return nil, err
		}
		return run(tg, duration)
	}
}

// restartFollower measures how long a partition's only follower needs to rejoin the ISR, while a
// producer sends a small batch every 2 ms with acks=all.
func restartFollower(tg *target, _ time.Duration) ([]metric, error) {
	nodes, c, err := connectBesideController(tg)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	leader, follower := nodes[1], nodes[2]
	t, err := c.createOn([]int32{leader, follower})
	if err != nil {
		return nil, err
	}
	if err := tg.command("kill-node", fmt.Sprint(follower, " TERM")).run(nil); err != nil {
		return nil, err
	}
	isFenced := func(m *kmsg.MetadataResponse) bool { return brokerAddrs(m)[follower] == "" }
	if err := c.awaitMetadata(t, suiteTimeout, isFenced); err != nil {
		return nil, fmt.Errorf("wait until broker %d is fenced: %w", follower, err)
	}

	stopWrites := writeSteadily(t)
	time.Sleep(500 * time.Millisecond)
	figures, err := measureJoin(tg, c, t, follower)
	return figures, errors.Join(err, stopWrites(), c.deleteTopics(t.name))
}

func startAndAwaitUnfencing(tg *target, c *conn, t *topic, broker int32) error {
	if err := tg.command("start-node", fmt.Sprint(broker)).run(nil); err != nil {
		return err
	}
	isUnfenced := func(m *kmsg.MetadataResponse) bool { return brokerAddrs(m)[broker] != "" }
	if err := c.awaitMetadata(t, suiteTimeout, isUnfenced); err != nil {
		return fmt.Errorf("wait until broker %d is unfenced: %w", broker, err)
	}
	return nil
}

// measureJoin starts a stopped follower, and measures the time until it is in the ISR.
func measureJoin(tg *target, c *conn, t *topic, follower int32) ([]metric, error) {
	started := time.Now()
	if err := startAndAwaitUnfencing(tg, c, t, follower); err != nil {
		return nil, err
	}
	unfenced := time.Now()
	err := c.awaitMetadata(t, joinLimit, func(m *kmsg.MetadataResponse) bool { return allLed(m, 1, 2) == nil })
	figures := []metric{{joinAfterUnfencing.metric, ms(time.Since(unfenced))}, {joinAfterStart.metric, ms(time.Since(started))}}
	if errors.Is(err, errMetadataTimeout) {
		fmt.Fprintf(os.Stderr, "compare suite: the follower of %s is not in sync after %v, so its figures are lower bounds\n", tg.name, joinLimit)
		err = nil
	}
	return figures, err
}

// writeSteadily sends a batch with one small record every 2 ms, until stop is called.
func writeSteadily(t *topic) (stop func() error) {
	batch := appendBatch(nil, make([]byte, 100))
	load := produceLoad{
		topic:       t,
		batch:       batch,
		records:     1,
		acks:        -1,
		connections: 1,
		inflight:    5,
		rate:        500 * float64(len(batch)),
		duration:    time.Hour,
		timeout:     suiteTimeout,
		stop:        new(atomic.Bool),
	}
	var running errgroup.Group
	running.Go(func() error {
		_, err := load.run()
		return err
	})
	return func() error {
		load.stop.Store(true)
		return running.Wait()
	}
}

// killActiveController measures the time until another broker reports new leaders for the
// partitions that the active controller's node has led.
func killActiveController(tg *target, _ time.Duration) ([]metric, error) {
	nodes, c, err := connectBesideController(tg)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	victim := nodes[0]
	t, err := c.createOn(nodes, []int32{victim, nodes[2], nodes[1]})
	if err != nil {
		return nil, err
	}
	time.Sleep(2 * time.Second) // the followers connect, and the nodes adapt to the round trip

	killed := time.Now()
	if err := syscall.Kill(tg.pids[victim-1], syscall.SIGKILL); err != nil { // refreshPIDs orders them by node
		return nil, err
	}
	err = c.awaitMetadata(t, suiteTimeout, func(m *kmsg.MetadataResponse) bool {
		ledByVictim := func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader == victim }
		return allLed(m, len(t.leaders), 0) == nil && !slices.ContainsFunc(m.Topics[0].Partitions, ledByVictim)
	})
	if err != nil {
		return nil, fmt.Errorf("wait for new leaders: %w", err)
	}
	figures := []metric{{newLeaders.metric, ms(time.Since(killed))}}

	if err := tg.command("start-node", fmt.Sprint(victim)).run(nil); err != nil {
		return nil, err
	}
	if err := awaitInSync(tg.boot, t.name, len(nodes), time.Second, suiteTimeout); err != nil {
		return nil, err
	}
	return figures, c.deleteTopics(t.name)
}

// connectBesideController returns the IDs of three nodes with the active controller first, and a
// connection to the second.
func connectBesideController(tg *target) (nodes []int32, _ *conn, _ error) {
	c, err := dialAny(tg.boot, suiteTimeout)
	if err != nil {
		return nil, nil, err
	}
	defer c.Close()
	m, err := c.metadata()
	if err != nil {
		return nil, nil, err
	}
	active, err := c.activeController(m)
	if err != nil {
		return nil, nil, err
	}
	if active < 1 {
		return nil, nil, errors.New("the cluster has no active controller")
	}
	nodes = []int32{active, active%3 + 1, (active+1)%3 + 1}
	second, err := dial(tg.boot[nodes[1]-1], suiteTimeout)
	return nodes, second, err
}

// createOn creates a fresh topic with the given replicas of each partition.
func (c *conn) createOn(assignment ...[]int32) (*topic, error) {
	wanted := newTopic(freshName(), -1, -1)
	for i, replicas := range assignment {
		wanted.ReplicaAssignment = append(wanted.ReplicaAssignment,
			kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: replicas})
	}
	if err := c.createTopics(wanted); err != nil {
		return nil, err
	}
	return c.ready(wanted.Topic, len(assignment), len(assignment[0]))
}

var errMetadataTimeout = errors.New("the metadata has not changed in time")

// awaitMetadata polls a topic's metadata until the condition holds.
func (c *conn) awaitMetadata(t *topic, limit time.Duration, holds func(*kmsg.MetadataResponse) bool) error {
	for end := time.Now().Add(limit); time.Now().Before(end); time.Sleep(retryPause) {
		if m, err := c.metadata(t.name); err != nil || holds(m) {
			return err
		}
	}
	return errMetadataTimeout
}
