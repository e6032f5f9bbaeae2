package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

const manyCoresAbout = `Looks for limits that would show on a large machine, with counts and CPU times that two cores can
measure. An earlier release and this build run in turn, and each run has new nodes. It needs MinIO,
and up to 2 GiB in TMPDIR. Run it in the repository's root.`

// manyProcessors makes a node size its limits, and start threads, as on a machine with 32 cores.
var manyProcessors = []string{"GOMAXPROCS=32"}

// manyCores is one run of those cases.
type manyCores struct {
	tiering
	release string
	port    int
}

// A buildRun starts nodes of a build and measures them. Only the name and the binary of the build are set.
type buildRun func(build *target) ([]metric, error)

func runManyCores(args []string) error {
	fs, m := flagSet("many-cores", manyCoresAbout), &manyCores{tiering: tiering{rounds: 1}}
	fs.StringVar(&m.release, "release", "6dcfe76d", "the `commit` to compare with")
	fs.IntVar(&m.port, "port", klammPort, "the first of the 200 ports that the servers may use")
	return m.runCases(fs, args, []bucketCase{
		{"idle", m.besideRelease("an idle, empty node", m.idle)},
		{"min-bytes", m.besideRelease("five records a second with RF 3 and "+followerMinBytes, m.minBytes)},
		{"sessions", m.besideRelease("fetches that find 10,000 session slots full", m.fullSessionCache)},
		{"decoders", m.besideRelease("24 producers of zstd batches, 32 processors", m.largeBatches)},
		{"slow-producers", m.besideRelease("a near producer beside 500 slow ones", m.slowProducers)},
		{"tiering", m.besideRelease("tiering to a slow bucket, 32 processors", m.tieringUploads)},
		{"backup", m.besideRelease("backup to a slow bucket, 32 processors", m.backupUploads)},
		{"epochs", m.besideRelease("an idle tiered partition with 2,400 leader epochs", m.leaderEpochs)},
	})
}

// besideRelease returns a case in which the release comes first, as the base of the ratios.
func (m *manyCores) besideRelease(name string, run buildRun) func() error {
	return func() error {
		dir, err := output("scripts/released", m.release)
		if err != nil {
			return err
		}
		release := &target{name: m.release, binary: filepath.Join(dir, "bin", "klamm")}
		return m.alternate(name, 0, func(build *target, _ time.Duration) ([]metric, error) {
			figures, err := run(build)
			return figures, errors.Join(err, m.discardServers())
		}, release, &target{name: "klamm"})
	}
}

// discardServers stops the servers, and deletes their data before the kernel writes it.
func (m *manyCores) discardServers() error {
	return errors.Join(m.servers.stop(), os.RemoveAll(m.dir), os.Mkdir(m.dir, 0o700))
}

// startNodes starts nodes of a build.
func (m *manyCores) startNodes(build *target, of setup) (*target, error) {
	return m.servers.launchContender(m.dir, contender{build.name, m.port, build.binary}, &of)
}

// startWithTopic starts nodes of a build, and creates a topic with a replica on each of them.
func (m *manyCores) startWithTopic(build *target, of setup, partitions int) (*target, *topic, error) {
	tg, err := m.startNodes(build, of)
	if err != nil {
		return nil, nil, err
	}
	t, _, err := makeTopic(tg, partitions, of.nodes, suiteTimeout)
	return tg, t, err
}

// ratioOf returns a figure of a case, that of its baseline, and their ratio.
func ratioOf(name, baselineName string, value, baseline float64) []metric {
	return []metric{
		{name, value},
		{fmt.Sprint(name, ", ", baselineName), baseline},
		{fmt.Sprint("ratio to ", baselineName), value / baseline},
	}
}
