package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/internal/aged"
	"github.com/klamm/klamm/protocol"
)

const agedTopic, agedConsumerGroup = "aged", "readers"

var (
	idleMemory    = measure{metric: "idle RSS MiB", label: "idle RSS, MiB"}
	startRead     = measure{metric: "read MiB", label: "read since the start, MiB"}
	loadedRecords = measure{metric: "loaded records", label: "records to load"}
	firstWrite    = measure{metric: "first acked record ms", label: "first acknowledged record, ms"}
)

// agedGroup measures nodes that have much stored data.
func (s *suite) agedGroup() caseGroup {
	const segmentBytes = 500 << 20
	one, three := &setup{nodes: 1, settings: agedSettings}, &setup{nodes: 3, settings: agedSettings}
	return caseGroup{name: "aged", outages: true, cases: []suiteCase{
		s.agedCase("400 active segments of 500 MiB", one, agedIdle(400, segmentBytes), idleMemory),
		s.agedCase("4,000 active segments of 500 MiB", one, agedIdle(4000, segmentBytes), idleMemory),
		s.agedCase("Killed with 8 GB at rest", one, agedCrash(8e9, 3*time.Minute), startRead, firstWrite),
		s.agedCase("Truncating one record from 500 MiB", three, agedTruncation(segmentBytes), startRead),
		s.agedCase("100 offsets after 1.2 million commits", one, agedOffsets(1_200_000, time.Minute), loadedRecords),
	}}
}

// The scrub's reads would grow with the length of a run.
var agedSettings = []string{"klamm.scrub.bytes.per.second=0", "offsets.topic.num.partitions=1"}

// agedRun measures a new cluster, whose nodes it may leave stopped.
type agedRun func(agedCluster) ([]metric, error)

// agedCase gives each run a new cluster and removes it afterwards, because it takes up to 11 GB.
func (s *suite) agedCase(name string, on *setup, run agedRun, measures ...measure) suiteCase {
	alone := func(tg *target, _ time.Duration) ([]metric, error) {
		i := slices.IndexFunc(s.contenders, func(c contender) bool { return c.name == tg.name })
		s.setup = nil // the next case needs all its servers again
		if err := s.servers.start(s.dir, on, s.contenders[i:i+1]); err != nil {
			return nil, err
		}
		figures, err := run(agedCluster{s.servers.running[0]})
		if err != nil {
			return nil, err
		}
		return figures, errors.Join(s.servers.stop(), os.RemoveAll(tg.dir))
	}
	return suiteCase{name: name, setup: on, run: alone, stopsServer: true, measures: measures}
}

// agedIdle measures the memory after a clean start.
func agedIdle(partitions, segmentBytes int) agedRun {
	return func(c agedCluster) ([]metric, error) {
		if err := c.create(newTopic(agedTopic, partitions, 1), partitions, 1); err != nil {
			return nil, err
		}
		if err := c.age(agedTopic, aged.Records(segmentBytes), (*aged.Log).Link, 1); err != nil {
			return nil, err
		}
		if err := c.start(1, partitions, 1); err != nil {
			return nil, err
		}
		time.Sleep(5 * time.Second)
		return []metric{{idleMemory.metric, mib(c.pids.rss())}}, nil
	}
}

// agedCrash kills a node some time after it has written its records, and starts it with a cold cache.
func agedCrash(bytes int64, rest time.Duration) agedRun {
	const partitions = 24
	return func(c agedCluster) ([]metric, error) {
		if err := c.create(newTopic(agedTopic, partitions, 1), partitions, 1); err != nil {
			return nil, err
		}
		batch, _ := fullBatch(16<<10, 1<<10)
		if err := c.write(1, batch, int(bytes/int64(len(batch))), partitions); err != nil {
			return nil, err
		}
		time.Sleep(rest)
		if err := c.end(1, nodeKilled); err != nil {
			return nil, err
		}
		settle()
		if err := evictTopic(c.logDir(1), agedTopic+"-"); err != nil {
			return nil, err
		}
		began := time.Now()
		if err := c.start(1, partitions, 1); err != nil {
			return nil, err
		}
		if err := c.write(1, batch, 1, 1); err != nil {
			return nil, err
		}
		return c.withBytesRead(1, metric{firstWrite.metric, ms(time.Since(began))})
	}
}

// agedTruncation starts a former leader that has one record more than its successor.
func agedTruncation(segmentBytes int) agedRun {
	const follower, leader = 2, 3
	wanted := newTopic(agedTopic, -1, -1)
	wanted.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{leader, follower}}}
	wanted.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: new("2")}} // keeps the follower eligible
	return func(c agedCluster) ([]metric, error) {
		err := runSteps(
			func() error { return c.create(wanted, 1, 2) },
			func() error { return c.age(agedTopic, aged.Records(segmentBytes), (*aged.Log).Copy, follower, leader) },
			func() error { return c.start(leader, 1, 1) },
			func() error { return c.start(follower, 1, 2) },
			func() error { return c.end(follower, nodeStopped) },
			func() error { return c.write(leader, appendBatch(nil, []byte("unreplicated")), 1, 1) },
			func() error { return c.end(leader, nodeStopped) },
			func() error { return c.start(follower, 1, 1) },
			func() error { return c.start(leader, 1, 2) },
		)
		if err != nil {
			return nil, err
		}
		return c.withBytesRead(leader)
	}
}

// agedOffsets counts the records in the log of a group coordinator that has had some time to compact
// it. Its successor loads them all.
func agedOffsets(commits int, rest time.Duration) agedRun {
	const partitions = 100
	content := aged.OffsetCommits(agedConsumerGroup, agedTopic, partitions, commits/partitions)
	return func(c agedCluster) ([]metric, error) {
		err := runSteps(
			func() error { return c.create(newTopic(agedTopic, partitions, 1), partitions, 1) },
			func() error { return c.createOffsetsTopic(agedTopic) },
			func() error { return c.age(protocol.OffsetsTopic, content, (*aged.Log).Copy, 1) },
			func() error { return c.start(1, partitions, 1) },
			lasting(rest),
		)
		if err != nil {
			return nil, err
		}
		dots, err := output("kcat", "-b", c.boot[0], "-C", "-t", protocol.OffsetsTopic, "-e", "-q", "-f", ".")
		return []metric{{loadedRecords.metric, float64(len(dots))}}, err
	}
}

// runSteps stops at the first error.
func runSteps(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// agedCluster has the steps of an agedRun. Its nodes are numbered from 1.
type agedCluster struct{ *target }

func (c agedCluster) logDir(node int) string {
	return filepath.Join(c.dir, fmt.Sprint("node", node), "data")
}

// connect waits for a node, which may be recovering, and passes a connection to the callback.
func (c agedCluster) connect(node int, use func(*conn) error) error {
	const patience = 10 * suiteTimeout
	var connection *conn
	err := starter{timeout: patience}.until(time.Now(), func() (err error) {
		connection, err = dial(c.boot[node-1], patience)
		return err
	})
	if err != nil {
		return err
	}
	defer connection.Close()
	return use(connection)
}

func (c agedCluster) create(wanted kmsg.CreateTopicsRequestTopic, partitions, isr int) error {
	err := c.connect(1, func(to *conn) error { return to.createTopics(wanted) })
	if err != nil {
		return err
	}
	return c.await(1, wanted.Topic, partitions, isr)
}

// createOffsetsTopic commits an offset of a topic.
func (c agedCluster) createOffsetsTopic(topic string) error {
	return c.administer(suiteTimeout, func(ctx context.Context, adm *kadm.Client) error {
		return adm.CommitAllOffsets(ctx, agedConsumerGroup, kadm.OffsetsList{{Topic: topic, LeaderEpoch: -1}}.Offsets())
	})
}

// await waits until a node reports that the topic is served, with ISRs of at least this size.
func (c agedCluster) await(node int, topic string, partitions, isr int) error {
	return c.connect(node, func(to *conn) error {
		_, err := to.ready(topic, partitions, isr)
		return err
	})
}

func (c agedCluster) startProcess(node int) error {
	return c.command("start-node", fmt.Sprint(node)).run(nil)
}

// start starts a node, and waits for agedTopic.
func (c agedCluster) start(node, partitions, isr int) error {
	if err := c.startProcess(node); err != nil {
		return err
	}
	return errors.Join(c.await(node, agedTopic, partitions, isr), c.refreshPIDs())
}

func (c agedCluster) end(node int, how fault) error {
	return c.command("kill-node", fmt.Sprintf("%d %s", node, how)).run(nil)
}

// age stops the nodes, and replaces their replicas of a topic.
func (c agedCluster) age(topic string, content aged.Content, install func(*aged.Log, string, string) error, nodes ...int) error {
	log, err := aged.Generate(filepath.Join(c.dir, "generated-"+topic), aged.DefaultSegmentBytes, content)
	if err != nil {
		return err
	}
	for _, node := range nodes {
		if err := c.end(node, nodeStopped); err != nil {
			return err
		}
		if err := install(log, c.logDir(node), topic); err != nil {
			return err
		}
	}
	return nil
}

// write sends a batch count times with acks=1, to the partitions in turn.
func (c agedCluster) write(node int, batch []byte, count, partitions int) error {
	return c.connect(node, func(to *conn) error {
		for i := range count {
			if _, err := to.produce(agedTopic, int32(i%partitions), batch, 1); err != nil {
				return err
			}
		}
		return nil
	})
}

// withBytesRead adds what a node's process has read to the figures.
func (c agedCluster) withBytesRead(node int, figures ...metric) ([]metric, error) {
	counts, err := aged.IOOf(c.pids[node-1])
	return append(figures, metric{startRead.metric, mib(counts.Read)}), err
}
