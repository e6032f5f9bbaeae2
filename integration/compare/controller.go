package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// controllerLoad creates partitions on one controller, whose brokers only register and send heartbeats.
type controllerLoad struct {
	partitions, brokers int
}

const (
	partitionsPerTopic   = 10
	partitionsPerRequest = 1000
	controllerTimeout    = 5 * time.Minute
	// controllerHeap holds a million partitions, which Kafka's usual 1 GiB does not.
	controllerHeap = "4G"
)

const (
	creationCPU    = "creation CPU-s"
	creationGrowth = "creation CPU, to that of the first tenth"
	shutdownTime   = "controlled shutdown s"
	firstDecision  = "restart until the first decision s"
	partitionRSS   = "RSS bytes per partition"
)

func controllerCase(partitions int) suiteCase {
	l := controllerLoad{partitions: partitions, brokers: 30}
	// A controller that is too busy for the heartbeats should take longer, and not fence its brokers.
	node := &setup{nodes: 1, controllerOnly: true, settings: []string{"broker.session.timeout.ms=600000"}}
	return suiteCase{
		name: fmt.Sprintf("One controller, %s partitions", thousands(partitions)), setup: node, run: l.run, stopsServer: true,
		measures: []measure{
			{metric: creationCPU, label: "CPU to create them, s"},
			{metric: creationGrowth, label: "CPU to create all, divided by the CPU for the first tenth", withoutRatio: true},
			{metric: shutdownTime, label: "a broker's controlled shutdown, s"},
			{metric: firstDecision, label: "restart until the first decision, s"},
			{metric: partitionRSS, label: "RSS for each partition, bytes"},
		},
	}
}

// run starts on an empty controller, and leaves it stopped.
func (l controllerLoad) run(tg *target, _ time.Duration) (_ []metric, err error) {
	defer func() { err = errors.Join(err, tg.command("kill-node", "1").run(nil)) }()
	if err := tg.startEmpty(); err != nil {
		return nil, err
	}
	c, err := dialController(tg.boot[0])
	if err != nil {
		return nil, err
	}
	defer c.Close()
	brokers, err := registerBrokers(tg.boot[0], l.brokers)
	defer brokers.close()
	if err != nil {
		return nil, err
	}
	if tg.name == "kafka" {
		if err := l.warmUp(c); err != nil {
			return nil, err
		}
	}
	figures, err := l.measureCreation(tg, c)
	if err != nil {
		return nil, err
	}
	shutdown, err := brokers.all[0].ShutDown(controllerTimeout)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(awaitIdle(tg.pids), brokers.stop()); err != nil {
		return nil, err
	}
	restart, err := timeFirstDecision(tg)
	return append(figures, metric{shutdownTime, shutdown.Seconds()}, metric{firstDecision, restart.Seconds()}), err
}

// warmUp creates and deletes a fifth of the partitions, so that the JVM compiles that code.
func (l controllerLoad) warmUp(c *conn) error {
	for range l.partitions / 5 / partitionsPerRequest {
		creation := topicCreation("warm", 0, partitionsPerRequest)
		if err := createTopicsOn(c, creation); err != nil {
			return err
		}
		deletion := &kmsg.DeleteTopicsRequest{TimeoutMillis: creation.TimeoutMillis}
		for i := range creation.Topics {
			deletion.Topics = append(deletion.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &creation.Topics[i].Topic})
		}
		if _, err := c.call(deletion); err != nil { // the next creation fails if a topic remains
			return err
		}
	}
	return nil
}

// measureCreation includes the work that follows the last response, such as a snapshot.
func (l controllerLoad) measureCreation(tg *target, c *conn) ([]metric, error) {
	if err := awaitIdle(tg.pids); err != nil {
		return nil, err
	}
	meter, tenth := startMeter(tg.pids), l.partitions/10
	if err := createPartitionsOn(c, tg.pids, 0, tenth); err != nil {
		return nil, err
	}
	first, err := meter.stop()
	if err != nil {
		return nil, err
	}
	if err := createPartitionsOn(c, tg.pids, tenth, l.partitions); err != nil {
		return nil, err
	}
	all, err := meter.stop()
	return append([]metric{
		{creationCPU, all.server.Seconds()},
		{creationGrowth, all.server.Seconds() / first.server.Seconds()},
		{partitionRSS, float64(tg.pids.rss()) / float64(l.partitions)},
	}, all.common()...), err
}

func createPartitionsOn(c *conn, server procs, from, to int) error {
	for ; from < to; from += partitionsPerRequest {
		if err := createTopicsOn(c, topicCreation("many", from, min(from+partitionsPerRequest, to))); err != nil {
			return err
		}
	}
	return awaitIdle(server)
}

func topicCreation(prefix string, from, to int) *kmsg.CreateTopicsRequest {
	req := &kmsg.CreateTopicsRequest{TimeoutMillis: int32(controllerTimeout.Milliseconds())}
	for i := from; i < to; i += partitionsPerTopic {
		req.Topics = append(req.Topics, kmsg.CreateTopicsRequestTopic{
			Topic: fmt.Sprintf("%s-%07d", prefix, i), NumPartitions: int32(min(partitionsPerTopic, to-i)), ReplicationFactor: 3,
		})
	}
	return req
}

func createTopicsOn(c *conn, req *kmsg.CreateTopicsRequest) error {
	resp, err := c.call(req)
	if err != nil {
		return err
	}
	for _, t := range resp.(*kmsg.CreateTopicsResponse).Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
			return fmt.Errorf("create topic %s: %w", t.Topic, err)
		}
	}
	return nil
}

// awaitIdle returns once the processes have been quiet for a second.
func awaitIdle(p procs) error {
	for deadline := time.Now().Add(controllerTimeout); time.Now().Before(deadline); {
		percent, err := p.percentDuring(lasting(time.Second))
		if err != nil || percent < quietPercent {
			return err
		}
	}
	return fmt.Errorf("the controller is still busy after %s", controllerTimeout)
}

// timeFirstDecision stops the controller, and returns the time from its start until it has created a topic.
func timeFirstDecision(tg *target) (time.Duration, error) {
	if err := tg.command("kill-node", "1 TERM").run(nil); err != nil {
		return 0, err
	}
	began := time.Now()
	if err := tg.command("start-node", "1").run(nil); err != nil {
		return 0, err
	}
	err := untilActive(tg.boot[0], func(c *conn) error { return createTopicsOn(c, topicCreation("first", 0, 1)) })
	return time.Since(began), err
}

// untilActive repeats a request on new connections, until the controller is running and active.
func untilActive(addr string, request func(*conn) error) (err error) {
	for deadline := time.Now().Add(controllerTimeout); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		var c *conn
		if c, err = dial(addr, controllerTimeout); err != nil {
			continue
		}
		err = request(c)
		_ = c.Close() // the response has been read
		if !errors.Is(err, kerr.NotController) {
			return err
		}
	}
	return err
}

func dialController(addr string) (*conn, error) { return dial(addr, controllerTimeout) }

// startEmpty starts a stopped controller without the metadata of its earlier runs.
func (tg *target) startEmpty() error {
	if err := os.RemoveAll(filepath.Join(tg.dir, "node1")); err != nil {
		return err
	}
	if _, err := output("env", tg.launch...); err != nil {
		return err
	}
	tg.pids = nil
	return targetList{tg}.resolve()
}
