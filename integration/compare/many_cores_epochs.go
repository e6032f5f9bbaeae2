package main

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

func (m *manyCores) leaderEpochs(build *target) ([]metric, error) {
	young, err := m.tieredIdleCPU(build, 1)
	if err != nil {
		return nil, err
	}
	old, err := m.tieredIdleCPU(build, 2400)
	return ratioOf("server CPU %", "one epoch", old, young), err
}

// tieredIdleCPU returns the CPU share of a node with one tiered partition that has so many leader epochs.
// The task interval of a second gives it the work of 30 partitions at the default interval.
func (m *manyCores) tieredIdleCPU(build *target, epochs int) (_ float64, err error) {
	defer func() { err = errors.Join(err, m.discardServers()) }()
	settings, err := m.directorySettings()
	if err != nil {
		return 0, err
	}
	settings = append(settings, "remote.log.manager.task.interval.ms=1000", "log.retention.check.interval.ms=1000", "log.initial.task.delay.ms=100")
	tg, err := m.startNodes(build, setup{nodes: 1, settings: settings})
	if err != nil {
		return 0, err
	}
	tg.topicConfigs = map[string]string{"remote.storage.enable": "true", "retention.ms": "-1", "local.retention.ms": "1"}
	t, _, err := makeTopic(tg, 1, 1, suiteTimeout)
	if err != nil {
		return 0, err
	}
	if err := addEpochs(tg, t, epochs); err != nil {
		return 0, err
	}
	if err := moveToRemote(tg, &loadedTopic{topic: t, ends: map[int32]int64{0: int64(epochs)}}); err != nil {
		return 0, err
	}
	figures, err := measureIdle(tg)
	return valueOf(figures, "server CPU %"), err
}

// addEpochs gives the empty, tiered partition of a single node one record in each of so many leader epochs.
// It skips epochs and writes the log itself, because that many elections would take minutes.
func addEpochs(tg *target, t *topic, epochs int) error {
	const skippedEpochs = 1000 // by each recovery
	data := filepath.Join(tg.dir, "node1", "data")
	for reached := skippedEpochs; reached < epochs+skippedEpochs; reached += skippedEpochs {
		err := whileStopped(tg, t, func() error {
			_, err := output(cmp.Or(tg.binary, os.Getenv("KLAMM"), "bin/klamm"), "metadata", "recover", "--skip-epochs", "--yes", data)
			if err != nil || reached < epochs {
				return err
			}
			return writeEpochs(filepath.Join(data, t.name+"-0"), epochs)
		})
		if err != nil {
			return err
		}
	}
	// A leader in a lower epoch would cut the history, and the case would measure nothing.
	epoch, err := t.leaderEpoch()
	if err == nil && int(epoch) < epochs {
		return fmt.Errorf("the leader epoch is %d, want at least %d", epoch, epochs)
	}
	return err
}

// writeEpochs writes a log in which the leader epoch of each record equals its offset.
func writeEpochs(dir string, epochs int) error {
	var segment []byte
	history := fmt.Appendf(nil, "0\n%d\n", epochs)
	for epoch := range epochs {
		batch := appendBatch(nil, []byte("record"))
		binary.BigEndian.PutUint64(batch, uint64(epoch))
		binary.BigEndian.PutUint32(batch[batchEpochAt:], uint32(epoch))
		segment = append(segment, batch...)
		history = fmt.Appendf(history, "%d %d\n", epoch, epoch)
	}
	return errors.Join(
		os.WriteFile(filepath.Join(dir, fmt.Sprintf("%020d.log", 0)), segment, 0o644),
		os.WriteFile(filepath.Join(dir, "leader-epoch-checkpoint"), history, 0o644))
}

// whileStopped stops a single node, changes its files, and waits until it serves the topic again.
func whileStopped(tg *target, t *topic, change func() error) error {
	if _, err := output(klammLauncher, "kill-node", tg.dir, "1", "TERM"); err != nil {
		return err
	}
	if err := change(); err != nil {
		return err
	}
	if _, err := output("env", tg.environment(), klammLauncher, "start-node", tg.dir, "1"); err != nil {
		return err
	}
	for end := time.Now().Add(suiteTimeout); ; time.Sleep(retryPause) {
		if _, err := t.endOffset(); err == nil {
			tg.pids = listeners(tg.boot)
			return nil
		} else if time.Now().After(end) {
			return fmt.Errorf("restart the node: %w", err)
		}
	}
}

// leaderEpoch returns that of partition 0.
func (t *topic) leaderEpoch() (int32, error) {
	c, err := dial(t.leaders[0], suiteTimeout)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	m, err := c.metadata(t.name)
	if err == nil {
		err = allLed(m, 1, 0)
	}
	if err != nil {
		return 0, err
	}
	return m.Topics[0].Partitions[0].LeaderEpoch, nil
}
