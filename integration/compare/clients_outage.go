package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// fault is the name of the signal that a node gets.
type fault string

const (
	nodeStopped fault = "TERM"
	nodeKilled  fault = "KILL"
	nodeFrozen  fault = "STOP"
)

// commands returns those that cause and end the fault.
func (f fault) commands(tg *target) (fail, restore *commandTemplate) {
	if f == nodeFrozen {
		pid := fmt.Sprintf(`"$(cat '%s/node{{.Node}}/pid')"`, tg.dir)
		return mustCommand("kill -STOP " + pid), mustCommand("kill -CONT " + pid)
	}
	return tg.command("kill-node", "{{.Node}} "+string(f)), tg.command("start-node", "{{.Node}}")
}

// clientOutage fails one of three nodes, other than the active controller, under a clientLoad.
// The node returns only after every record has arrived, so its return shortens no delay.
type clientOutage struct {
	clientLoad
	fault fault
}

func (o clientOutage) run(tg *target, _ time.Duration) ([]metric, error) {
	t, err := o.open(tg)
	if err != nil {
		return nil, err
	}
	controller, err := tg.activeController()
	if err != nil {
		return nil, err
	}
	survivor, victim := tg.boot[controller-1], controller%3+1
	fail, restore := o.fault.commands(tg)
	fields := map[string]any{"Node": victim}
	err = o.driver.send(o.rate, func() error {
		time.Sleep(time.Second)
		if err := fail.run(fields); err != nil {
			return err
		}
		if err := awaitISRs(survivor, t.name, clientPartitions, victim, false); err != nil {
			return err
		}
		time.Sleep(time.Second)
		return nil
	})
	if err != nil {
		return nil, err
	}
	if err := restore.run(fields); err != nil {
		return nil, err
	}
	delays, err := o.finish()
	if err != nil {
		return nil, err
	}
	if err := awaitISRs(survivor, t.name, clientPartitions, victim, true); err != nil {
		return nil, err
	}
	// The victim now leads nothing, so the next run needs a new topic.
	return latencies("end-to-end", delays), o.topics.remove(tg.name)
}

func (tg *target) activeController() (int32, error) {
	c, err := dialAny(tg.boot, suiteTimeout)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	m, err := c.metadata()
	if err != nil {
		return 0, err
	}
	return c.activeController(m)
}

// awaitISRs waits until the node is a member of every ISR of the topic, or of none.
func awaitISRs(addr, topic string, partitions int, node int32, member bool) error {
	c, err := dial(addr, suiteTimeout)
	if err != nil {
		return err
	}
	defer c.Close()
	differs := func(p kmsg.MetadataResponseTopicPartition) bool { return slices.Contains(p.ISR, node) != member }
	for end := time.Now().Add(2 * suiteTimeout); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		m, err := c.metadata(topic)
		if err != nil {
			return err
		}
		if allLed(m, partitions, 0) == nil && !slices.ContainsFunc(m.Topics[0].Partitions, differs) {
			return nil
		}
	}
	return fmt.Errorf("topic %s: timed out waiting for node %d to be in sync: %t", topic, node, member)
}
