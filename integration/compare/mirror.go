package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const mirrorAbout = `Measures a mirror from one node of klamm to three: the copy of a backlog and the added delay, both
beside MirrorMaker 2, one partition over a slow link, idle partitions, and the time of a promotion and
of a failover. The release cases compare the copy and idle partitions with an earlier release.
It uses ports 21000 to 21799, and the case copy needs Java and Maven. Run it in the repository's root.`

// mirroring is one run of those cases.
type mirroring struct {
	tiering
	warmup  time.Duration
	release string // the commit of an earlier release
	groups  int
	// origin is the source, and standby the cluster that gets the copies.
	origin, standby *target
}

const (
	// originClusterID differs from the launcher's, which the standby has.
	originClusterID = "a2xhbW0tb3JpZ2luLWNsdQ"
	mirrorName      = "origin"
	copyTimeout     = 3 * time.Minute
)

func runMirror(args []string) error {
	fs, m := flagSet("mirror", mirrorAbout), new(mirroring)
	fs.DurationVar(&m.warmup, "warmup", 40*time.Second, "least time for which MirrorMaker copies before it is measured")
	fs.StringVar(&m.release, "release", "bfd54c24", "the `commit` with which the release cases compare")
	fs.IntVar(&m.groups, "groups", 10_000, "groups in the case groups")
	return m.runCases(fs, args, []bucketCase{
		{"copy", m.besideMirrorMaker},
		{"distance", m.distance},
		{"idle", m.idle},
		{"promotion", m.promotion},
		{"groups", m.promotionWithGroups},
		{"release-load", m.loadBesideRelease},
		{"release-quiet", m.idleBesideRelease},
	})
}

// promptDeletion makes a backlog leave the disk soon after its records are deleted.
var promptDeletion = []string{"log.segment.bytes=67108864", "log.retention.check.interval.ms=500", "log.initial.task.delay.ms=100"}

// startClusters starts both clusters with the settings. The standby's topics get so many replicas.
func (m *mirroring) startClusters(replication int, settings []string, originSettings ...string) (err error) {
	m.origin, err = m.servers.launch(m.dir, "origin", kafkaPort, &setup{nodes: 1, clusterID: originClusterID, settings: slices.Concat(settings, originSettings)})
	if err != nil {
		return err
	}
	if m.standby, err = m.servers.launch(m.dir, "klamm", klammPort, m.standbySetup(replication, settings)); err != nil {
		return err
	}
	return m.reachOriginAt(m.origin.boot[0])
}

func (m *mirroring) standbySetup(replication int, settings []string) *setup {
	own := []string{"klamm.mirror.sources.dir=" + m.dir, fmt.Sprint("default.replication.factor=", replication)}
	return &setup{nodes: 3, settings: slices.Concat(settings, own)}
}

func (m *mirroring) sourceFile() string { return filepath.Join(m.dir, mirrorName+".properties") }

func (m *mirroring) reachOriginAt(address string) error {
	return os.WriteFile(m.sourceFile(), []byte("bootstrap.servers="+address+"\n"), 0o600)
}

// command runs klamm mirror on a standby, with that cluster's binary.
func (m *mirroring) command(standby *target, verb string, args ...string) error {
	_, err := output(cmp.Or(standby.binary, os.Getenv("KLAMM"), "bin/klamm"), append([]string{"mirror", verb, mirrorName, "-b", standby.boot[0]}, args...)...)
	return err
}

// createMirror mirrors topics, and waits until the standby has them.
func (m *mirroring) createMirror(standby *target, topics ...*copiedTopic) error {
	var names []string
	for _, t := range topics {
		names = append(names, t.original.name)
	}
	err := m.command(standby, "create", "--topics", strings.Join(names, "|"), "--groups", ".*", "--source-config", m.sourceFile(), "--yes")
	for _, t := range topics {
		if err == nil {
			err = t.awaitCopy(standby)
		}
	}
	return err
}

// mirrorCopier returns the copier for a new mirror of a new topic.
func (m *mirroring) mirrorCopier(standby *target, partitions int) (*copier, error) {
	t, err := newCopiedTopic(m.origin, partitions)
	if err != nil {
		return nil, err
	}
	return &copier{
		copiedTopic: t, from: m.origin, to: standby,
		pause:  func() error { return m.command(standby, "pause", "--yes") },
		resume: func() error { return m.command(standby, "resume", "--yes") },
	}, m.createMirror(standby, t)
}

// besideMirrorMaker gives each copier a topic of its own on the same two clusters.
func (m *mirroring) besideMirrorMaker() error {
	if err := m.startClusters(3, promptDeletion); err != nil {
		return err
	}
	own, err := m.mirrorCopier(m.standby.as("klamm mirror"), 6)
	if err != nil {
		return err
	}
	other, err := m.startMirrorMaker(6)
	if err != nil {
		return err
	}
	copiers, direct := map[*target]*copier{own.to: own, other.to: other}, m.standby.as("direct produce")
	backlog := func(tg *target, _ time.Duration) ([]metric, error) {
		if tg != direct {
			return copiers[tg].backlog()
		}
		load := saturating(3, backlogBatchBytes, false)
		load.volume = backlogBytes
		return load.run(tg, time.Minute)
	}
	if err := warmUp(other.to, backlog, cpuPerGiB, m.warmup); err != nil {
		return err
	}
	if err := m.alternate("copy of a backlog to three replicas", 0, backlog, other.to, own.to, direct); err != nil {
		return err
	}
	live := func(tg *target, duration time.Duration) ([]metric, error) { return copiers[tg].live(duration) }
	if err := warmUp(other.to, live, "server CPU %", m.warmup/2); err != nil {
		return err
	}
	return m.alternate(fmt.Sprint("added delay at ", liveRecordsPerSecond, " records/s"), pacedDuration, live, other.to, own.to)
}

func (m *mirroring) distance() error {
	const roundTrip = 50 * time.Millisecond
	near, far := fmt.Sprint("localhost:", kafkaPort), fmt.Sprint("localhost:", kafkaPort+1)
	link, err := startSlowLink(far, roundTrip)
	if err != nil {
		return err
	}
	m.servers.onStop(link.Close)
	err = m.startClusters(3, promptDeletion, fmt.Sprintf("listeners=PLAINTEXT://%s,FAR://%s,CONTROLLER://localhost:%d", near, far, kafkaPort+100),
		fmt.Sprintf("advertised.listeners=PLAINTEXT://%s,FAR://%s", near, link.Addr()),
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,FAR:PLAINTEXT,CONTROLLER:PLAINTEXT")
	if err == nil {
		err = m.reachOriginAt(link.Addr().String())
	}
	if err != nil {
		return err
	}
	c, err := m.mirrorCopier(m.standby.as("klamm mirror"), 1)
	if err != nil {
		return err
	}
	return m.alternate(fmt.Sprint("one partition, round trip of ", roundTrip), 0, func(*target, time.Duration) ([]metric, error) { return c.backlog() }, c.to)
}

// idle uses one replica, because only leaders copy.
func (m *mirroring) idle() error {
	err := m.startClusters(1, nil)
	topics := make([]*copiedTopic, 10)
	for i := 0; i < len(topics) && err == nil; i++ {
		topics[i], err = newCopiedTopic(m.origin, 1000)
	}
	if err == nil {
		err = m.createMirror(m.standby, topics...)
	}
	if err != nil {
		return err
	}
	return m.alternate("10,000 idle partitions on three nodes", 15*time.Second, func(tg *target, duration time.Duration) ([]metric, error) {
		if err := m.command(tg, tg.name, "--yes"); err != nil {
			return nil, err
		}
		time.Sleep(duration / 3) // the partitions start or stop meanwhile
		meter := startMeter(tg.pids)
		time.Sleep(duration)
		u, err := meter.stop()
		figures := u.common()
		return append(figures, metric{"CPU % per node", valueOf(figures, "server CPU %") / float64(len(tg.pids))}), err
	}, m.standby.as("pause"), m.standby.as("resume"))
}

func (m *mirroring) promotion() error {
	if err := m.startClusters(3, nil); err != nil {
		return err
	}
	batch, records := fullBatch(1<<10, 100)
	return m.alternate("1,000 partitions with three replicas become writable", 0, func(tg *target, _ time.Duration) (_ []metric, err error) {
		t, err := newCopiedTopic(m.origin, 1000)
		if err == nil {
			t.ends, err = preload(t.original, batch, records, 0, suiteTimeout)
		}
		if err == nil {
			err = m.createMirror(m.standby, t)
		}
		if err == nil {
			err = t.awaitEnds(m.standby)
		}
		if err != nil {
			return nil, err
		}
		args := []string{"--all", "--yes"}
		if tg.name == "promote" {
			args = append(args, "--source-config", m.sourceFile())
		}
		began := time.Now()
		if err := m.command(tg, tg.name, args...); err != nil {
			return nil, err
		}
		figures := []metric{{"writable s", time.Since(began).Seconds()}}
		_, err = preload(t.copy, batch, records, 0, suiteTimeout)
		return figures, errors.Join(err, m.command(tg, "delete", "--yes"), t.remove(m.origin, m.standby))
	}, m.standby.as("promote"), m.standby.as("failover"))
}
