package main

import (
	"fmt"
	"path/filepath"
	"time"
)

// startBesideRelease starts the origin and two standbys. The earlier release comes first, as the base of the ratios.
func (m *mirroring) startBesideRelease(replication int, settings []string) ([]*target, error) {
	dir, err := output("scripts/released", m.release)
	if err != nil {
		return nil, err
	}
	if err := m.startClusters(replication, settings); err != nil {
		return nil, err
	}
	release := contender{name: m.release, port: releasePort, binary: filepath.Join(dir, "bin", "klamm")}
	earlier, err := m.servers.launchContender(m.dir, release, m.standbySetup(replication, settings))
	return []*target{earlier, m.standby}, err
}

// loadBesideRelease gives each standby a topic of its own on the same origin.
func (m *mirroring) loadBesideRelease() error {
	standbys, err := m.startBesideRelease(3, promptDeletion)
	if err != nil {
		return err
	}
	copiers := make(map[*target]*copier)
	for _, tg := range standbys {
		if copiers[tg], err = m.mirrorCopier(tg, 6); err != nil {
			return err
		}
	}
	backlog := func(tg *target, _ time.Duration) ([]metric, error) { return copiers[tg].backlog() }
	if err := m.alternate("copy of a backlog, beside a release", 0, backlog, standbys...); err != nil {
		return err
	}
	live := func(tg *target, duration time.Duration) ([]metric, error) { return copiers[tg].live(duration) }
	return m.alternate("added delay, beside a release", pacedDuration, live, standbys...)
}

// idleBesideRelease lets both standbys mirror the same topic and groups.
func (m *mirroring) idleBesideRelease() error {
	const partitions, groups, syncInterval = 1000, 1000, 5 * time.Second
	standbys, err := m.startBesideRelease(1, nil)
	if err != nil {
		return err
	}
	t, err := m.mirrorWithGroups(partitions, groups, standbys...)
	if err != nil {
		return err
	}
	time.Sleep(syncInterval) // the first round of offsets ends meanwhile
	name := fmt.Sprintf("%d idle partitions and %d groups, beside a release", len(t.ends), groups)
	return m.alternate(name, 2*syncInterval, func(tg *target, duration time.Duration) ([]metric, error) {
		meter := startMeter(tg.pids)
		time.Sleep(duration)
		u, err := meter.stop()
		return u.common(), err
	}, standbys...)
}
