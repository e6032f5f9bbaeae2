package main

// part is a set of long tests that has one result. Small parts rotate better than large parts.
type part struct {
	name    string
	purpose string
	// covers is a hint for whoever chooses parts for a change. Most parts run the whole binary.
	covers string
	// programs are installed with scripts/programs before the first step.
	programs []string
	steps    func(sizes) []step
}

// Patterns of tests that more than one part refers to.
const (
	// rateTests measure rates, and so must not run beside other tests.
	rateTests     = "^TestRatesHold"
	topicctlTests = "^TestTopicctl"
	chartUpgrades = "Upgrade|Policy|Secured"
	chartValues   = "Restart|NodePorts|Rollback|Values|Secrets|Placement|Trust"
	// applicationTests run whole Java applications, one at a time.
	applicationTests = "^Test(Streams|Flink|MirrorMaker|SchemaRegistry|ConnectCopies|ConnectUnder|CommandsExchange)"
)

// withRareEvents is a percentage of the seeds. TestMirror and TestBalancer require their rare events only from
// 5,000 seeds on, of which they run a fiftieth.
const withRareEvents = 250

var (
	stores       = []string{"minio", "weed", "rclone"}
	controlPlane = []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy", "kubectl", "helm", "minio"}

	// withPropertyTests are the packages that call rapid.Check.
	withPropertyTests = []string{
		"./broker/coordinator/group", "./broker/internal/balancer", "./broker/internal/fetch", "./broker/replica",
		"./controller/placement", "./metadata", "./raftlog/memlog",
	}
)

var parts = []part{
	{
		name:    "packages",
		purpose: "Every disk fault at every write, every key at its extremes, and thousands of seeds for the property tests",
		covers:  "config, raftlog, controller, storage, internal/logfile, broker/coordinator/group, broker/replica, broker/internal/fetch, metadata",
		steps:   exhaustivePackageTests,
	},
	{
		name:    "sim-1",
		purpose: "Simulated clusters under random faults",
		covers:  "controller, metadata, broker/role, broker with its replicas, coordinators and transactions, storage",
		steps:   simulation("^TestSim$", 100),
	},
	{
		name:    "sim-pairs",
		purpose: "Every pair of simulated faults, sick brokers, and exact replays",
		covers:  "elections, evictions and recovery in controller and broker/replica",
		steps:   simulation("^Test(Replay|Pairs|SickBrokers)$", 100, "-replays=5", "-pair-rounds=6"),
	},
	{
		name:    "sim-tiered",
		purpose: "Tiered seeds, unclean histories, lost, changed or archived objects, and swapped stores",
		covers:  "internal/remote, broker/internal/tier, tiering in storage and broker/replica",
		steps:   simulation("^TestTiered", 50),
	},
	{
		name:    "sim-backup",
		purpose: "Seeds that take, check and restore recovery points",
		covers:  "internal/remote/point, broker/internal/backup, broker/internal/restore, the cleaner",
		steps:   simulation("^TestBackup", 100),
	},
	{
		name:    "sim-mirror",
		purpose: "Seeds in which one cluster mirrors another, and is promoted or fails over",
		covers:  "broker/internal/mirror, internal/cluster/mirrorstate, mirrors in controller/decide and broker/replica",
		steps:   simulation("^TestMirror", withRareEvents),
	},
	{
		name:    "sim-balancer",
		purpose: "Seeds, every pair of faults and scripted failures, with the balancer in the mode full",
		covers:  "broker/internal/balancer, internal/cluster/balancerstate, internal/cluster/balance, reassignments",
		steps:   simulation("^TestBalancer", withRareEvents, "-pair-rounds=2"),
	},
	{
		name:    "sim-outages",
		purpose: "Seeds in which all nodes lose power, and each log goes back to another moment",
		covers:  "unclean elections and flush mode in controller/decide, broker/replica and the coordinators",
		steps:   simulation("^TestOutages", 100),
	},
	{
		name:    "sim-remedies",
		purpose: "Seeds that check evictions against the order of priorities, with acks=1",
		covers:  "evictions in controller, the monitor in broker, backlogs in broker/replica",
		steps:   simulation("^TestRemedies", 200),
	},
	{
		name:    "sim-raft",
		purpose: "Seeds that run the real quorum members, while an operator wipes, adds and removes voters",
		covers:  "raftlog, internal/node/quorum, metadata/replay, metadata/follower, metadata/snapshot, voters in controller",
		steps:   simulation("^TestRaft$", 500),
	},
	{
		name:    "sim-server",
		purpose: "Seeds that run the real listeners and client, with small limits and bad clients",
		covers:  "protocol/server, protocol/client, internal/base/turns",
		steps:   simulation("^TestServer$", 500),
	},
	{
		name:    "sim-disk-errors",
		purpose: "Seeds in which any file operation fails, files are damaged and volumes are full",
		covers:  "storage, internal/logfile, broker/replica, broker/internal/repair, metadata/follower",
		steps:   simulation("^TestDiskErrors$", 200),
	},
	{
		name:    "sim-coverage",
		purpose: "Report the statements and error branches that the simulation executes",
		covers:  "the load and the faults in integration/sim",
		steps: fixed(step{
			packages: []string{"./integration/coverage"},
			run:      "^TestSimulationCoverage$",
			args:     []string{"-measure", "-missed=storage,broker/replica"},
		}),
	},
	{
		name:    "mutants",
		purpose: "Random one-line mutants, which their packages' own tests must catch",
		covers:  "the tests of broker/replica, storage, controller/decide and broker/coordinator",
		steps:   randomMutants,
	},
	{
		name:    "mutations",
		purpose: "Deliberate bugs that tests must catch",
		covers:  "the checks in integration/sim",
		// Each mutation is a build of its own, which is slow while the build cache is empty.
		steps: fixed(step{packages: []string{"./integration/mutation"}, args: []string{"-catch"}, timeout: 2 * stepTimeout}),
	},
	{
		name:    "nemesis-1",
		purpose: "Scenarios 1 to 30: single faults in real nodes under load",
		covers:  "raftlog, cmd/node, broker, storage",
		steps:   nemesis("1-30"),
	},
	{
		name:     "nemesis-2",
		purpose:  "Scenarios 31 to 56: pairs of faults, the production profile, and tiered storage",
		covers:   "raftlog, cmd/node with its startup checks, broker, broker/internal/tier, storage",
		programs: []string{"minio"},
		steps:    nemesis("31-56"),
	},
	{
		name:    "nemesis-3",
		purpose: "Scenarios from 57: the balancer in the mode full",
		covers:  "broker/internal/balancer, reassignments in controller/decide and broker/replica",
		steps:   nemesis("57-100"),
	},
	{
		name:     "nemesis-controls",
		purpose:  "Faults whose damage the checker must detect",
		covers:   "the checks in integration/nemesis",
		programs: []string{"minio"},
		steps:    nemesis("101-200"),
	},
	{
		name:     "backup",
		purpose:  "Backups and restores on directories, on MinIO and on SeaweedFS",
		covers:   "admin/internal/restore, broker/internal/backup, broker/internal/restore",
		programs: stores,
		steps:    onEachStore("backup"),
	},
	{
		name:    "balancer",
		purpose: "The balancer on real nodes",
		covers:  "broker/internal/balancer, internal/cluster/balance, internal/cluster/balancerstate, reassignments in controller/decide",
		steps:   fixed(feature("balancer")),
	},
	{
		name:     "clients",
		purpose:  "Client libraries and applications",
		covers:   "protocol, broker/api, broker/internal/fetch, the coordinators",
		programs: []string{"minio"},
		// Together, the two halves can outlast a step's timeout, because the first run also compiles client libraries.
		steps: fixed(feature("clients").except(applicationTests), feature("clients").only(applicationTests)),
	},
	{
		name:     "containers",
		purpose:  "The images under Podman, with Compose and Testcontainers",
		covers:   "deploy/image, deploy/compose, cmd/internal/mkimage, cmd/internal/imageshell, cmd/internal/kafkascripts, the image's defaults in config",
		programs: []string{"docker-compose"},
		steps:    fixed(feature("containers")),
	},
	{
		name:    "distance",
		purpose: "Clusters with round trips of 2, 30 and 100 ms",
		covers:  "the ISR, fetchers and throttles in broker/replica; waits in raftlog, broker/internal/backup and broker/internal/balancer",
		steps:   fixed(withNodes("distance").withFlags("-parallel=4")),
	},
	{
		name:    "failover",
		purpose: "Dead, frozen and unreachable nodes",
		covers:  "failure detection and elections in broker, controller and raftlog",
		steps:   fixed(feature("failover")),
	},
	{
		name:    "groups",
		purpose: "Groups of every protocol",
		covers:  "broker/coordinator, broker/internal",
		steps:   fixed(feature("groups")),
	},
	{
		name:     "install",
		purpose:  "The release files, and the commands of the manual",
		covers:   "deploy, scripts, docs",
		programs: []string{"helm", "minio"},
		steps:    fixed(feature("install").except(topicctlTests)),
	},
	{
		name:    "arm64",
		purpose: "The binary for arm64 under QEMU: the tutorial, the codecs, a kill, and a cluster with a node on amd64",
		covers:  "protocol/batch, storage/vfs, and other code that depends on the processor",
		// Without KLAMM_SOAK, the package builds no release files.
		steps: fixed(step{packages: []string{"./integration/install"}, flags: []string{"-tags=integration"}, run: "^TestARM64", args: []string{"-arm64"}}),
	},
	{
		name:    "limits",
		purpose: "Bad clients, and nodes at their limits",
		covers:  "protocol/server, protocol/batch, broker/api",
		steps:   fixed(feature("limits")),
	},
	{
		name:    "mirror",
		purpose: "Mirrors with klamm and with Kafka 4.4, 3.9 and 2.1 as sources",
		covers:  "broker/internal/mirror, internal/cluster/mirrorstate, klamm mirror",
		steps:   fixed(feature("mirror")),
	},
	{
		name:    "operations",
		purpose: "Commands, settings, metrics and the console",
		covers:  "admin, cmd/klamm, config, telemetry, broker/role",
		steps:   fixed(feature("operations")),
	},
	{
		name:    "overload",
		purpose: "Storms of logins, floods and slow consumers, on nodes with limits on CPU time and memory",
		covers:  "internal/base/turns, protocol/server, failure detection in broker",
		steps:   fixed(withNodes("overload")),
	},
	{
		name:    "power",
		purpose: "Power cuts on real ext4 and XFS, new mounts, and a volume that ignores case",
		covers:  "syncs in storage, elections and losses in controller/decide and broker/replica, internal/logfile/producer, the coordinators",
		steps:   fixed(withNodes("power").withFlags("-parallel=4")),
	},
	{
		name:    "quorum",
		purpose: "The metadata quorum and the changes of its voters",
		covers:  "raftlog, metadata, controller, internal/node/quorum",
		steps:   fixed(feature("quorum")),
	},
	{
		name:    "regressions",
		purpose: "Faults that Kafka or klamm has had",
		covers:  "protocol/server, protocol/batch, broker/api",
		steps:   fixed(feature("regressions")),
	},
	{
		name:    "replication",
		purpose: "Replication, reassignments and rolling restarts",
		covers:  "broker, broker/replica, controller",
		steps:   fixed(feature("replication")),
	},
	{
		name:    "security",
		purpose: "TLS, logins, ACLs and quotas",
		covers:  "auth, internal/security, internal/request, protocol/server",
		steps:   fixed(feature("security").except(rateTests)),
	},
	{
		name:    "storage",
		purpose: "Crashes, damage, full disks, compaction and aged logs",
		covers:  "storage, internal/logfile, admin/offline, the startup checks of cmd/node",
		steps:   fixed(feature("storage")),
	},
	{
		name:     "tiering",
		purpose:  "Tiered storage on directories, on MinIO and on SeaweedFS",
		covers:   "internal/remote, broker/internal/tier, reads in storage and broker/replica",
		programs: stores,
		steps:    onEachStore("tiering"),
	},
	{
		name:    "transactions",
		purpose: "Transactions and idempotent producers",
		covers:  "broker/coordinator, broker/internal",
		steps:   fixed(feature("transactions")),
	},
	{
		name:    "upgrade",
		purpose: "Upgrades from each release, and migrations from Kafka",
		covers:  "stored formats, internal/wire, admin/migrate",
		// With empty caches, the first step builds every release, and so needs a timeout of its own.
		steps: fixed(feature("upgrade").only("^TestGoAPI"), feature("upgrade").except("^TestGoAPI")),
	},
	{
		name:     "kubernetes-1",
		purpose:  "The chart under Helm, against the real control plane: upgrades",
		covers:   "deploy/helm, cmd/internal/chart, internal/node/quorum",
		programs: controlPlane,
		steps:    fixed(chart("helm").only(chartUpgrades)),
	},
	{
		name:     "kubernetes-2",
		purpose:  "The chart under Helm: scaling, volumes and tiered storage",
		covers:   "deploy/helm, cmd/internal/chart, internal/node/quorum",
		programs: controlPlane,
		steps:    fixed(chart("helm").except(chartUpgrades + "|" + chartValues + "|" + topicctlTests)),
	},
	{
		name:     "kubernetes-3",
		purpose:  "The chart under Helm: changed values and rollbacks",
		covers:   "deploy/helm, cmd/internal/chart, internal/node/quorum",
		programs: controlPlane,
		steps:    fixed(chart("helm").only(chartValues)),
	},
	// Argo CD differs from Helm in how it upgrades a release. What the pods then do is the same.
	{
		name:     "argocd-1",
		purpose:  "The chart in Argo CD's sequence: upgrades to a new image or chart",
		covers:   "deploy/helm, cmd/internal/chart",
		programs: controlPlane,
		steps:    fixed(chart("argocd").only("Upgrade|Policy")),
	},
	{
		name:     "argocd-2",
		purpose:  "The chart in Argo CD's sequence: upgrades that change the pods or meet existing claims",
		covers:   "deploy/helm, cmd/internal/chart",
		programs: controlPlane,
		steps:    fixed(chart("argocd").only("Scaling|Claims|FirstInstallation")),
	},
	{
		name:     "argocd-3",
		purpose:  "The chart in Argo CD's sequence: upgrades that are refused, fail or are undone",
		covers:   "deploy/helm, cmd/internal/chart",
		programs: controlPlane,
		steps:    fixed(chart("argocd").only("FixedValues|OldValues|Secrets|Rollback|Restart")),
	},
	{
		name:     "topicctl",
		purpose:  "The manual's recipe for topicctl, which conda-forge lacks: put topicctl on the PATH yourself",
		covers:   "docs/operate/topics-in-git.md, deploy/topicctl",
		programs: controlPlane,
		steps:    fixed(withNodes("install", "kubernetes").only(topicctlTests).withFlags("-p=1")),
	},
	kafkasTests("upstream", "requests, administration and tools"),
	kafkasTests("upstream-clients", "producers and consumers"),
	kafkasTests("upstream-combined", "combined roles"),
	kafkasTests("upstream-security", "TLS and SASL"),
	kafkasTests("upstream-kerberos", "SASL with a KDC"),
	kafkasTests("upstream-streams", "Streams and its tools"),
	kafkasTests("upstream-connect", "Connect"),
	kafkasTests("upstream-mirrormaker", "MirrorMaker 2"),
	{
		name:    "rates",
		purpose: "The rates that quotas allow",
		covers:  "quota, internal/request",
		steps:   fixed(withNodes("security").only(rateTests)),
	},
	{
		name:    "production",
		purpose: "Other tests with split roles, TLS, SCRAM, ACLs, two log directories, quotas and port mappings",
		covers:  "auth, internal/security, internal/request, protocol/server",
		steps: fixed(
			withNodes("transactions", "groups").withEnv("KLAMM_PROFILE=production"),
			withNodes("storage", "failover").withEnv("KLAMM_PROFILE=production").only("^Test(Compaction|Healing|Detection)"),
		),
	},
	{
		name:    "tiered",
		purpose: "Other tests with tiered topics",
		covers:  "internal/remote, broker/internal/tier, reads in storage and broker/replica",
		steps: fixed(
			// Remote records have no age for the lag tests, and sarama's tests create untiered topics.
			feature("transactions", "groups").withEnv("KLAMM_PROFILE=tiered").
				except("^Test(Lag|AbandonedGroups|GroupHasNoAge|AlertsIgnoreDeadGroups|SaramasOwn)"),
			feature("clients", "replication").withEnv("KLAMM_PROFILE=tiered").
				only("RoundTrip$|^Test(EachReadsWhatAllWrote|TransactionsOn|ReadsFromRack|BetweenHighWatermarkAndEnd|NeverOutOfRange)"),
		),
	},
	{
		name:    "mixed",
		purpose: "Clusters of klamm and Apache Kafka nodes, with three Kafka controllers",
		covers:  "stored formats, internal/wire, admin/migrate",
		steps:   fixed(withNodes("upgrade").only("^TestMixed").withArgs("-controllers=3")),
	},
	{
		name:    "franz",
		purpose: "franz-go's own tests on one node, on three, and during restarts",
		covers:  "protocol, broker/api, broker/internal/fetch, the coordinators",
		steps:   fixed(withNodes("replication").only("TestFranz").withArgs("-suite")),
	},
	{
		name:    "stops",
		purpose: "Controlled shutdowns with 1,000 partitions under load",
		covers:  "broker, broker/replica, controller",
		steps:   fixed(withNodes("replication").only("TestStopsOfManyPartitions").withArgs("-partitions=1000")),
	},
	{
		name:    "stress",
		purpose: "Saturation, pauses and packet loss without a false alarm",
		covers:  "failure detection and elections in broker, controller and raftlog",
		steps:   stress,
	},
}

// kafkasTests returns the part for a file in integration/upstream/parts.
func kafkasTests(name, subject string) part {
	return part{
		name:    name,
		purpose: "Apache Kafka's own tests: " + subject,
		covers:  "api, broker/api, controller/decide, the coordinators, config, internal/security",
		steps:   fixed(step{command: []string{goCommand(), "run", "./integration/upstream", "-json", "-part", name}}),
	}
}
