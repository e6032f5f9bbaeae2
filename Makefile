# Go and make are all that `make run` and `make test` need. `make race` needs a C compiler,
# and `make integration` kcat, a JDK, Maven, Python and Node.js.
GO ?= go
BIN := bin/klamm
VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo unknown)
LDFLAGS := -s -w -X main.version=$(VERSION)
# The binary, the tests and the linters use the same flags, and so share compiled packages.
TRIMPATH ?= -trimpath
# The linker drops the debugger's tables from the binary and the tests, so the compiler need not write them.
export GOFLAGS := -gcflags=all=-dwarf=false $(shell $(GO) env GOFLAGS) $(TRIMPATH)
export CGO_ENABLED := 0
# The property tests try the same cases in every run. make soak tries many new ones.
export RAPID_SEED ?= 1
LISTEN ?= localhost:9092
CONSOLE ?= localhost:8080
DATA ?=
FUZZTIME ?= 20s
SEEDS ?= 10000
SCENARIO ?= stated
TARGETS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64
FORMATS ?= archive deb image testcontainers
DIST ?= dist
VULNDB ?= https://vuln.go.dev
TESTFLAGS ?=
# make lint vets everything, so the tests need not do it again for each kind of build.
TEST := $(GO) test -vet=off $(TESTFLAGS)
# Go's test cache does not notice RAPID_SEED, so only the default seed may use the cache.
ifneq ($(RAPID_SEED),1)
TEST += -count 1
endif
INTEGRATION := KLAMM=$(CURDIR)/$(BIN) $(TEST) -tags integration -count 1
# The slowest packages start first. The tests of raftlog mostly wait, so a third package runs beside two.
# The argument matches the packages to leave out.
packages = ./raftlog ./storage $$($(GO) list ./... | grep -Ev '$(1)')

.PHONY: all build dist run test race sim integration production compat soak nemesis mixed franz stops stress bench compare lint vuln fuzz clean help
.PHONY: race-packages race-sim integration-nodes integration-sim integration-quiet releases

all: build

build: ## static binary in bin/
	$(GO) build -ldflags '$(LDFLAGS)' -o $(BIN) ./cmd/klamm

dist: ## release files in DIST: each of FORMATS for each of TARGETS
	@GO='$(GO)' VERSION='$(VERSION)' LDFLAGS='$(LDFLAGS)' TARGETS='$(TARGETS)' FORMATS='$(FORMATS)' DIST='$(DIST)' scripts/dist

run: build ## a development node on localhost:9092 and its console on localhost:8080; LISTEN, CONSOLE and DATA change that
	./$(BIN) server --dev --listen $(LISTEN) $(if $(CONSOLE),--console $(CONSOLE)) $(if $(DATA),--data $(DATA))

test: ## unit and datadriven tests
	$(TEST) -p 3 -parallel 4 -timeout 5m $(call packages,/integration)

# These tests repeat one goroutine's work thousands of times. The race detector has nothing to
# find in them, and makes them ten times slower.
EXHAUSTIVE := ^Test(NoSpaceAtEveryWrite|PowerCutAtEvery(Change|WriteOfATrim|StepOfAResumePoint)|ResumePointsChangeNoResult|CheckAcceptsAKillAtAnyWrite|MissingSegmentsAreRepairedInPieces|OffsetForTimestamp|CheckBolt(Noise)?|Levels|RecompressionStreams|ClaimedLengthsAllocateNothing)$$
# By default, each test binary sleeps for a second before it exits. A goroutine that outlives the tests needs less.
# The threshold makes the detector clear its memory in place, which saves the page faults of mapping it again.
RACE := CGO_ENABLED=1 GORACE="atexit_sleep_ms=100 clear_shadow_mmap_threshold=16777216 $$GORACE" $(TEST) -race

race: race-packages race-sim ## the same tests and a short simulation, with the race detector

# internal/lint only reads the source and the manual, so it runs no code that could race.
race-packages:
	$(RACE) -p 3 -timeout 10m -skip '$(EXHAUSTIVE)' $(call packages,/integration|/internal/lint$$)

# The timeout only ends a hang. In the gate, this gets only the CPU time that other tests leave.
race-sim:
	$(RACE) -timeout 40m ./integration/sim

# These tests compare exact histories or rates, and so need a quiet machine.
QUIET := ^Test(Replay|Cells)$$|^TestRatesHold

integration: integration-nodes integration-sim ## the real binary with real clients, and 100 simulated clusters, without the long tests
	@$(MAKE) --no-print-directory integration-quiet

# The tests often wait for timeouts, so more of them run at once than there may be cores.
# The slowest packages start first. make compat runs the tests with earlier releases.
integration-nodes: build
	$(INTEGRATION) -timeout 15m -p 3 -parallel 3 -skip '$(QUIET)|^TestRelease' \
	  $(addprefix ./integration/,clients quorum operations replication storage security failover upgrade) \
	  $$($(GO) list -e -tags integration ./integration/... | grep -v '/sim$$')

integration-sim:
	$(INTEGRATION) -timeout 15m ./integration/sim -skip '$(QUIET)'

integration-quiet:
	$(INTEGRATION) ./integration/sim -run '$(QUIET)'

# The gate runs a few tests that cross brokers. KLAMM_SOAK=1 selects all tests of these features.
PRODUCTION := KLAMM_PROFILE=production $(INTEGRATION) -p 3
PRODUCTION_SHORT := ^Test(HealingDamagedReplicaLeadsOnlyAsTheLastOne|HealingFullLeaderHandsOver|LagOfShareGroup|HangingTransactions|RejectedAndExhausted|LocksSurviveAKilled)
production: build ## tests in the production profile: split roles, TLS, SCRAM, ACLs, two log directories, quotas and port mappings
ifdef KLAMM_SOAK
	$(PRODUCTION) -timeout 20m ./integration/transactions ./integration/groups
	$(PRODUCTION) -timeout 20m ./integration/storage ./integration/failover -run '^Test(Compaction|Healing|Detection)'
else
	$(PRODUCTION) ./integration/transactions ./integration/groups ./integration/storage -run '$(PRODUCTION_SHORT)'
endif

# Tests build a release on first use. This builds them all in advance.
releases:
	for release in $$(scripts/released); do scripts/released $$release || exit; done

compat: build ## the Go API and a rolling upgrade, against each release
	scripts/apidiff
	$(INTEGRATION) -parallel 4 ./integration/upgrade -run '^TestRelease'

# Each part fails if it takes longer than 40 minutes. docs/internals/testing.md says what it guards.
FEATURES := backup balancer clients containers distance failover groups install limits mirror operations power quorum regressions replication security storage tiering transactions upgrade
SIM_PARTS := sim-1 sim-2 sim-pairs sim-tiered sim-backup sim-mirror sim-balancer sim-outages mutations
KUBERNETES_PARTS := kubernetes-1 kubernetes-2 kubernetes-3 argocd-1 argocd-2 argocd-3
UPSTREAM_PARTS := $(sort $(basename $(notdir $(wildcard integration/upstream/parts/*.txt))))
PARTS ?= packages $(SIM_PARTS) nemesis-1 nemesis-2 nemesis-3 nemesis-controls $(FEATURES) $(KUBERNETES_PARTS) $(UPSTREAM_PARTS) rates production tiered mixed franz stops stress
SOAK := KLAMM_SOAK=1 $(INTEGRATION) -timeout 40m

soak: ## the long tests; PARTS selects some, and a part that fails does not stop the others
	@failed=; for part in $(PARTS); do \
	  start=$$(date +%s); result=passed; \
	  $(MAKE) --no-print-directory soak-$$part || { result=FAILED; failed="$$failed $$part"; }; \
	  echo "== soak part $$part $$result in $$(($$(date +%s) - start)) s"; \
	done; test -z "$$failed" || { echo "failed parts:$$failed"; exit 1; }

soak-packages:
	$(TEST) -count 1 -timeout 30m ./storage -args -all-faults -compaction-seeds 2000 -resume-seeds 2000
	$(TEST) -count 1 -timeout 10m ./broker/coordinator/group -args -modern-seeds 5000
	KLAMM_SOAK=1 $(TEST) -count 1 -timeout 10m ./raftlog -run TestEveryStepOfAVoterChange
	KLAMM_SOAK=1 $(TEST) -count 1 -timeout 20m -v ./broker/internal/backup -run TestCostOfAThinnedMonth
	RAPID_SEED=0 RAPID_CHECKS=5000 $(TEST) -count 1 -timeout 10m $$(grep -rlF --include='*_test.go' 'rapid.Check(' . | xargs -n 1 dirname | sort -u)

# A simulation uses one core, so each half of the seeds runs in two processes.
soak-sim-1 soak-sim-2: soak-sim-%:
	each=$$((($(SEEDS) + 3) / 4)); first=$$((($* - 1) * 2 * each + 1)); printf '%s\n' $$first $$((first + each)) | \
	  xargs -P 2 -I FIRST $(TEST) -count 1 -timeout 40m ./integration/sim -run '^TestSim$$' -args -first FIRST -seeds $$each

soak-sim-pairs:
	$(TEST) -count 1 -timeout 40m ./integration/sim -run '^Test(Replay|Pairs)$$' -args -replays 100 -pair-rounds 6

soak-sim-backup:
	$(TEST) -count 1 -timeout 40m ./integration/sim -run '^TestBackup' -args -seeds $(SEEDS)

soak-sim-mirror:
	$(TEST) -count 1 -timeout 40m ./integration/sim -run '^TestMirror' -args -seeds $(SEEDS)

soak-sim-balancer:
	$(TEST) -count 1 -timeout 40m ./integration/sim -run '^TestBalancer' -args -seeds $(SEEDS) -pair-rounds 2

soak-sim-outages:
	$(TEST) -count 1 -timeout 40m ./integration/sim -run '^TestOutages' -args -seeds $(SEEDS)

soak-sim-tiered:
	$(TEST) -count 1 -timeout 40m ./integration/sim -run '^TestTiered' -args -seeds $$(($(SEEDS) / 2))

soak-mutations:
	$(TEST) -count 1 -timeout 40m ./integration/mutation -args -catch

soak-nemesis-1: SCENARIO = 1-30
soak-nemesis-2: SCENARIO = 31-56
soak-nemesis-3: SCENARIO = 57-100
soak-nemesis-controls: SCENARIO = 101-200
soak-nemesis-1 soak-nemesis-2 soak-nemesis-3 soak-nemesis-controls: build
	$(SOAK) -v ./integration/nemesis -scenario $(SCENARIO)

ON_STORES := backup tiering
$(addprefix soak-,$(filter-out containers distance power $(ON_STORES),$(FEATURES))): soak-%: build
	$(SOAK) -parallel 3 -skip '$(QUIET)' ./integration/$*

# Without -v, go test would not report these skipped tests.
soak-install: report-missing-topicctl
.PHONY: report-missing-topicctl
report-missing-topicctl:
	@command -v topicctl >/dev/null || echo '== topicctl is not on the PATH, so the TestTopicctl tests are skipped'

soak-containers: build
	@programs=$$(scripts/programs docker-compose) && PATH="$$PATH:$$programs" $(SOAK) -v -parallel 3 ./integration/containers

# The tests mostly wait for elections or round trips. -v prints the reason if they are skipped.
soak-distance soak-power: soak-%: build
	$(SOAK) -v -parallel 4 ./integration/$*

# The first run has directories as buckets, and includes the tests that start a server of their own.
$(addprefix soak-,$(ON_STORES)): soak-%: build
	@programs=$$(scripts/programs minio weed rclone) || exit; failed=; for store in '' minio seaweedfs; do \
	  echo "== $* on $${store:-directories}"; \
	  PATH="$$PATH:$$programs" KLAMM_STORE=$$store $(SOAK) -parallel 3 ./integration/$* || failed=1; \
	done; test -z "$$failed"

KUBERNETES_UPGRADES := Upgrade|Policy|Secured
KUBERNETES_VALUES := Restart|NodePorts|Rollback|Values|Secrets|Placement|Trust
KUBERNETES_1 := -run '$(KUBERNETES_UPGRADES)'
KUBERNETES_2 := -skip '$(KUBERNETES_UPGRADES)|$(KUBERNETES_VALUES)'
KUBERNETES_3 := -run '$(KUBERNETES_VALUES)'
soak-kubernetes-1 soak-kubernetes-2 soak-kubernetes-3: soak-kubernetes-%: build
	KLAMM_DEPLOYER=helm $(SOAK) -v ./integration/kubernetes $(KUBERNETES_$*)

soak-argocd-1 soak-argocd-2 soak-argocd-3: soak-argocd-%: build
	KLAMM_DEPLOYER=argocd $(SOAK) -v ./integration/kubernetes $(KUBERNETES_$*)

$(addprefix soak-,$(UPSTREAM_PARTS)): soak-%: build
	$(GO) run ./integration/upstream -klamm $(BIN) -part $*

soak-rates: build
	$(SOAK) ./integration/security -run '$(QUIET)'

soak-production:
	KLAMM_SOAK=1 $(MAKE) production

# Left out are the lag tests, because remote records have no age there, and sarama's, which create untiered topics.
TIERED_READS := RoundTrip$$|^Test(EachReadsWhatAllWrote|TransactionsOn|ReadsFromRack|BetweenHighWatermarkAndEnd|NeverOutOfRange)
soak-tiered: build
	KLAMM_PROFILE=tiered $(SOAK) -v -parallel 3 ./integration/transactions ./integration/groups -skip '^Test(Lag|SaramasOwn)'
	KLAMM_PROFILE=tiered $(SOAK) -v -parallel 3 ./integration/clients ./integration/replication -run '$(TIERED_READS)'

soak-mixed soak-franz soak-stops soak-stress: soak-%: %
	@:

sim: ## 10,000 seeds of the simulated cluster, all pairs of faults, and the mutations that they must catch
	@$(MAKE) --no-print-directory soak PARTS='$(SIM_PARTS)'

nemesis: build ## fault injection under load; SCENARIO=all, or names, numbers and ranges
	KLAMM_SOAK=1 $(INTEGRATION) -v -timeout 2h ./integration/nemesis -scenario $(SCENARIO)

mixed: build ## clusters of klamm and Apache Kafka nodes, with three Kafka controllers
	KLAMM_SOAK=1 $(INTEGRATION) -v -timeout 30m ./integration/upgrade -run '^TestMixed' -controllers 3

franz: build ## franz-go's own tests on one node, on three, and during restarts
	KLAMM_SOAK=1 $(INTEGRATION) -v -timeout 30m ./integration/replication -run TestFranz -suite

stops: build ## controlled shutdowns with 1,000 partitions under load
	KLAMM_SOAK=1 $(INTEGRATION) -v -timeout 30m ./integration/replication -run TestStopsOfManyPartitions -partitions 1000

stress: build ## 30 minutes of saturation, pauses and packet loss without a false alarm
	$(INTEGRATION) -v -timeout 40m ./integration/failover -run TestStress -stress 30m

bench: ## benchmarks of the hot paths
	$(GO) test -run '^$$' -bench . -benchmem ./...

compare: PAGE = docs/internals/performance.md
compare: build ## klamm against Apache Kafka, the last release and the floor, into PAGE; about two hours. ONLY=regexp selects cases, ARGS adds flags
	$(GO) build -o bin/compare ./integration/compare
	bin/compare suite -json bin/compare.json -page '$(PAGE)' -only '$(value ONLY)' $(ARGS)
	$(if $(ONLY),,bin/compare tiering -json bin/compare-tiering.json)
	$(if $(ONLY),,bin/compare backup -json bin/compare-backup.json)
	$(if $(ONLY),,bin/compare mirror -json bin/compare-mirror.json)

lint: ## format, vet, staticcheck
	@unformatted=$$($(GO) tool gofumpt -l .); if [ -n "$$unformatted" ]; then echo "not formatted (go tool gofumpt -w .):"; echo "$$unformatted"; exit 1; fi
	$(GO) vet -tags integration ./...
	GOGC=300 $(GO) tool staticcheck -tags integration ./...

vuln: ## known vulnerabilities in the code that klamm calls; VULNDB is the database's URL
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 -db '$(VULNDB)' ./...

fuzz: ## every fuzz target for FUZZTIME
	@set -e; for file in $$(grep -rl --include='*_test.go' '^func Fuzz' .); do \
	  for target in $$(sed -n 's/^func \(Fuzz[A-Za-z0-9_]*\)(.*/\1/p' $$file); do \
	    echo "== $$target in $$(dirname $$file)"; \
	    $(GO) test -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 10x $$(dirname $$file); \
	  done; \
	done

clean: ## remove the binary, the release files and cached test results
	rm -rf bin dist
	$(GO) clean -testcache

help: ## list the targets
	@sed -n 's/^\([a-z]*\):.*## /\1: /p' $(MAKEFILE_LIST)
