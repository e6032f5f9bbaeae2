package main

import (
	"fmt"
	"slices"
	"time"
)

// sizes are the variables that make the parts longer or shorter.
type sizes struct {
	seeds  int           // of TestSim; the other simulations run a fixed fraction of them
	seed   uint64        // the first seed of the simulations, and the seed of the nemesis and the property tests
	faults time.Duration // of each scenario of the nemesis
	stress time.Duration
}

// defaultSizes let a whole round fit into a night. Depth comes from the new seeds of each round.
var defaultSizes = sizes{seeds: 2000, faults: 30 * time.Second, stress: 10 * time.Minute}

// fixed returns steps that do not depend on the sizes.
func fixed(steps ...step) func(sizes) []step { return func(sizes) []step { return steps } }

// withNodes returns a step that runs packages of integration, with their long tests, against the binary.
func withNodes(packages ...string) step {
	s := step{env: []string{"KLAMM_SOAK=1", "KLAMM_RELEASES=all"}, flags: []string{"-tags=integration"}}
	for _, name := range packages {
		s.packages = append(s.packages, "./integration/"+name)
	}
	return s
}

// feature is withNodes for tests that often wait for timeouts, so that more run at once than there are cores.
func feature(packages ...string) step { return withNodes(packages...).withFlags("-parallel=3") }

func (s step) only(pattern string) step {
	s.run = pattern
	return s
}

func (s step) except(pattern string) step {
	s.skip = pattern
	return s
}

func (s step) withEnv(variables ...string) step {
	s.env = slices.Concat(s.env, variables)
	return s
}

func (s step) withFlags(flags ...string) step {
	s.flags = slices.Concat(s.flags, flags)
	return s
}

func (s step) withArgs(args ...string) step {
	s.args = slices.Concat(s.args, args)
	return s
}

// seedsPerStepTimeout leaves room for a slow machine. A seed takes a few seconds of one core.
const seedsPerStepTimeout = 1000

// extended scales the timeout of a step whose size is above the size for which stepTimeout suffices.
func (s step) extended(size, sufficient float64) step {
	s.timeout = time.Duration(float64(stepTimeout) * max(1, size/sufficient)).Round(time.Minute)
	return s
}

// simulation runs the tests of integration/sim that match a pattern, with a percentage of the seeds.
func simulation(pattern string, percent int, args ...string) func(sizes) []step {
	return func(size sizes) []step {
		s := step{packages: []string{"./integration/sim"}, run: pattern, args: args, isSeeded: true}
		s = s.withArgs("-all-cores", fmt.Sprint("-first=", size.seed), fmt.Sprint("-seeds=", size.seeds*percent/100))
		return []step{s.extended(float64(size.seeds), seedsPerStepTimeout)}
	}
}

// randomMutants fails only far below the usual rate, because a sample of 100 varies by about nine points.
func randomMutants(size sizes) []step {
	s := step{packages: []string{"./integration/mutation"}, run: "^TestRandomMutants", timeout: 2 * stepTimeout}
	return []step{s.withArgs("-mutants=100", "-min-caught=60", fmt.Sprint("-seed=", size.seed))}
}

func nemesis(scenarios string) func(sizes) []step {
	return func(size sizes) []step {
		s := withNodes("nemesis").withArgs("-scenario="+scenarios, "-duration="+size.faults.String(), fmt.Sprint("-seed=", size.seed))
		return []step{s.extended(size.faults.Seconds(), defaultSizes.faults.Seconds())}
	}
}

func stress(size sizes) []step {
	s := withNodes("failover").only("^TestStress").withArgs("-stress=" + size.stress.String())
	return []step{s.extended(size.stress.Seconds(), defaultSizes.stress.Seconds())}
}

// onEachStore runs a package with directories as buckets, on MinIO and on SeaweedFS. The first run
// includes the tests that start a server of their own.
func onEachStore(name string) func(sizes) []step {
	s := feature(name)
	return fixed(s, s.withEnv("KLAMM_STORE=minio"), s.withEnv("KLAMM_STORE=seaweedfs"))
}

// chart runs the tests of the chart with a deployer: helm or argocd.
func chart(deployer string) step {
	return withNodes("kubernetes").withEnv("KLAMM_DEPLOYER=" + deployer)
}

// exhaustivePackageTests are the tests of the product's own packages at sizes that make test cannot afford.
func exhaustivePackageTests(size sizes) []step {
	long := []string{"KLAMM_SOAK=1"}
	return []step{
		{packages: []string{"./storage"}, args: []string{"-all-faults", "-compaction-seeds=2000", "-resume-seeds=2000"}},
		{packages: []string{"./broker/coordinator/group"}, args: []string{"-modern-seeds=5000"}},
		{packages: []string{"./raftlog"}, env: long, run: "^TestEveryStepOfAVoterChange"},
		{packages: []string{"./broker/internal/backup"}, env: long, run: "^TestCostOfAThinnedMonth"},
		{packages: []string{"./cmd/node"}, env: long, run: "Extremes", args: []string{fmt.Sprint("-extreme-seed=", size.seed), "-extreme-rounds=30"}},
		{packages: withPropertyTests, env: []string{fmt.Sprint("RAPID_SEED=", size.seed), "RAPID_CHECKS=5000"}},
	}
}
