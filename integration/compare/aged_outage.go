package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/klamm/klamm/integration/internal/aged"
	"github.com/klamm/klamm/protocol"
)

const (
	idleTopic                         = "idle"
	idlePartitions, writtenPartitions = 400, 12
)

var (
	restartDelay = measure{metric: "rolling restart max ms", label: "longest delay in a rolling restart, ms"}
	killDelay    = measure{metric: "kill max ms", label: "longest delay after a kill, ms"}
)

// agedOutageGroup measures the same outages on an empty cluster and on an aged one.
func (s *suite) agedOutageGroup(d *driver) caseGroup {
	three := &setup{nodes: 3, settings: []string{"offsets.topic.num.partitions=1"}}
	outages := func(full bool) agedRun {
		return func(c agedCluster) ([]metric, error) {
			return (&agedOutages{agedCluster: c, driver: d, full: full}).run()
		}
	}
	return caseGroup{name: "aged-outages", outages: true, driver: d, cases: []suiteCase{
		s.agedCase(d.name+" group, empty cluster", three, outages(false), restartDelay, killDelay),
		s.agedCase(d.name+" group, aged cluster", three, outages(true), restartDelay, killDelay),
	}}
}

// agedOutages restarts three nodes in turn, and then kills the coordinator, under a producer and a consumer group.
type agedOutages struct {
	agedCluster
	driver *driver
	full   bool

	controller int32 // the active one
	figures    []metric
}

// victim is not the active controller, whose election would vary more than anything that depends on age.
func (o *agedOutages) victim() int32 { return o.controller%3 + 1 }

func (o *agedOutages) run() ([]metric, error) {
	err := runSteps(
		func() error { return o.create(newTopic(agedTopic, writtenPartitions, 3), writtenPartitions, 3) },
		func() error { return o.create(newTopic(idleTopic, idlePartitions, 3), idlePartitions, 3) },
		func() error { return o.createOffsetsTopic(idleTopic) },
		o.awaitReplicas,
		o.maybeFill,
		o.spreadLeaders,
		o.openClients,
		func() error { return o.measure(restartDelay, o.restartInTurn) },
		o.spreadLeaders,
		func() error { return o.measure(killDelay, o.killVictim) },
	)
	if err == nil {
		_, err = o.driver.call("close")
	}
	return o.figures, err
}

func (o *agedOutages) maybeFill() error {
	if !o.full {
		return nil
	}
	commits := aged.OffsetCommits(agedConsumerGroup, idleTopic, 100, 12_000)
	return runSteps(
		func() error { return o.command("stop", "").run(nil) },
		func() error { return o.age(idleTopic, aged.Records(500<<20), (*aged.Log).Link, 1, 2, 3) },
		func() error { return o.age(agedTopic, aged.Records(100<<20), (*aged.Log).Copy, 1, 2, 3) },
		func() error { return o.age(protocol.OffsetsTopic, commits, (*aged.Log).Copy, 1, 2, 3) },
		func() error {
			settle()
			return errors.Join(o.startProcess(1), o.startProcess(2), o.startProcess(3))
		},
		o.awaitReplicas,
	)
}

// awaitReplicas waits until every node reports that all replicas are in sync.
func (o *agedOutages) awaitReplicas() error {
	for node := 1; node <= 3; node++ {
		for topic, partitions := range map[string]int{agedTopic: writtenPartitions, idleTopic: idlePartitions, protocol.OffsetsTopic: 1} {
			if err := o.await(node, topic, partitions, 3); err != nil {
				return err
			}
		}
	}
	return nil
}

// spreadLeaders chooses the victim, makes it the coordinator, and elects the preferred leaders.
func (o *agedOutages) spreadLeaders() (err error) {
	if o.controller, err = o.activeController(); err != nil {
		return err
	}
	return o.administer(suiteTimeout, func(ctx context.Context, adm *kadm.Client) error {
		replicas := []int32{o.victim(), o.victim()%3 + 1, o.controller}
		moved, err := adm.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{protocol.OffsetsTopic: {0: replicas}})
		if err := errors.Join(err, moved.Error()); err != nil {
			return err
		}
		elected, err := adm.ElectLeaders(ctx, kadm.ElectPreferredReplica, nil)
		for _, partitions := range elected {
			for _, p := range partitions {
				if !errors.Is(p.Err, kerr.ElectionNotNeeded) {
					err = errors.Join(err, p.Err)
				}
			}
		}
		return err
	})
}

func (o *agedOutages) openClients() error {
	_, err := o.driver.call(fmt.Sprintf("open-group %s %s %s", strings.Join(o.boot, ","), agedTopic, agedConsumerGroup))
	return err
}

// measure records the longest delay of any record during an outage. Before it, the clients get some
// time to find the current leaders.
func (o *agedOutages) measure(m measure, outage func() error) error {
	// The group commits every 5 s, and so needs its new coordinator within the measured time.
	measured := func() error { return runSteps(lasting(time.Second), outage, lasting(6*time.Second)) }
	var delays *histogram
	for _, during := range []func() error{lasting(3 * time.Second), measured} {
		err := o.driver.send(modestRate, during)
		if err == nil {
			delays, err = o.driver.delays()
		}
		if err != nil {
			return err
		}
	}
	o.figures = append(o.figures, metric{m.metric, valueOf(latencies("delay", delays), "delay max ms")})
	return nil
}

// restartInTurn restarts the active controller last.
func (o *agedOutages) restartInTurn() error {
	for i := range 3 {
		node := (int(o.controller)+i)%3 + 1
		err := runSteps(
			func() error { return o.end(node, nodeStopped) },
			func() error { return o.startProcess(node) },
			o.awaitReplicas,
			lasting(2*time.Second), // the clients' backoff for this node ends
		)
		if err != nil {
			return err
		}
	}
	return nil
}

func (o *agedOutages) killVictim() error {
	if err := o.end(int(o.victim()), nodeKilled); err != nil {
		return err
	}
	return awaitISRs(o.boot[o.controller-1], agedTopic, writtenPartitions, o.victim(), false)
}
