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
COUNT ?= 10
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
.PHONY: repeat race-packages race-sim integration-nodes integration-sim releases soak-status soak-parts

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
EXHAUSTIVE := ^Test(NoSpaceAtEveryWrite|EachDiskErrorIsReportedAndLosesNothing|PowerCutAtEvery(Change|WriteOfATrim|StepOfAResumePoint)|ResumePointsChangeNoResult|CheckAcceptsAKillAtAnyWrite|MissingSegmentsAreRepairedInPieces|OffsetForTimestamp|CheckBolt(Noise)?|Levels|RecompressionStreams|ClaimedLengthsAllocateNothing|DiscardKeepsTheOutcomesOfIntactRecords|WhatWouldExhaustMemoryStaysUndecodedWithTheReason|OrdinaryProtobufOfTheDefaultSizeIsDecodedAndEncoded|EveryFieldOfEveryRequestAtItsExtremes|TopicsWithTheirKeysAtTheirExtremes|CleanerGetsPastAHugeCompressedKey)$$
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

# These tests compare rates, and so need a quiet machine.
QUIET := ^TestRatesHold

integration: integration-nodes integration-sim ## the real binary with real clients, and 100 simulated clusters, without the long tests

# The tests often wait for timeouts, so more of them run at once than there may be cores.
# The slowest packages start first. make compat runs the tests with earlier releases.
integration-nodes: build
	$(INTEGRATION) -timeout 15m -p 3 -parallel 3 -skip '$(QUIET)|^TestRelease' \
	  $(addprefix ./integration/,clients quorum operations replication storage security failover upgrade) \
	  $$($(GO) list -e -tags integration ./integration/... | grep -v '/sim$$')

# The timeout only ends a hang. In the gate, this competes with all other tests.
integration-sim:
	GO='$(GO)' scripts/sim test $(TESTFLAGS) -count 1 -timeout 40m ./integration/sim ./integration/internal/seeded

# The gate runs a few tests that cross brokers. The soak part production runs all tests of these features.
PRODUCTION_SHORT := ^Test(HealingDamagedReplicaLeadsOnlyAsTheLastOne|HealingFullLeaderHandsOver|LagOfShareGroup|HangingTransactions|RejectedAndExhausted|LocksSurviveAKilled)
production: build ## tests in the production profile: split roles, TLS, SCRAM, ACLs, two log directories, quotas and port mappings
	KLAMM_PROFILE=production $(INTEGRATION) -p 3 ./integration/transactions ./integration/groups ./integration/storage -run '$(PRODUCTION_SHORT)'

# Tests build a release on first use. This builds them all in advance.
releases:
	for release in $$(scripts/released); do scripts/released $$release || exit; done

# The upgrades mostly wait, so the comparison of the APIs runs beside them.
compat: build ## the Go API and a rolling upgrade, against each release
	nice -n 19 scripts/apidiff & $(INTEGRATION) -parallel 5 ./integration/upgrade -run '^TestRelease'; status=$$?; wait $$! && exit $$status

# The simulation needs its own runtime. The first command builds the tests before the load begins.
REPEATED = $(if $(filter %/sim %/sim/,$(PACKAGE)),GO='$(GO)' scripts/sim test $(TESTFLAGS),$(INTEGRATION))
repeat: build ## the tests of PACKAGE that match RUN, COUNT times beside CPU load, which shows their races
	@test -n '$(PACKAGE)' -a -n '$(value RUN)' || { echo 'usage: make repeat PACKAGE=./integration/quorum RUN=TestRecover [COUNT=10]' >&2; exit 2; }
	$(REPEATED) -run '^$$' -exec true $(PACKAGE) >/dev/null
	KLAMM_SOAK=1 scripts/repeat env $(REPEATED) -count $(COUNT) -timeout 2h -failfast -run '$(value RUN)' $(PACKAGE)

# integration/soak/parts.go has the table of parts. The variables that are empty keep the defaults of that program.
# Unlike go run, exec lets a signal to make reach the program.
SOAK := $(GO) build -o bin/soak-runner ./integration/soak && GO='$(GO)' exec bin/soak-runner
option = $(if $(2),-$(1) '$(2)')

soak: build ## the long tests, failed and oldest parts first; BUDGET limits the minutes, and PARTS selects parts
	@$(SOAK) run $(call option,budget,$(BUDGET)) $(call option,seeds,$(SEEDS)) $(call option,seed,$(SEED)) \
	  $(call option,faults,$(FAULTS)) $(call option,stress,$(STRESS)) $(PARTS)

soak-status: ## the last result of each part of make soak
	@$(SOAK) status

soak-parts: ## what each part of make soak runs and covers
	@$(SOAK) parts

soak-%:
	@$(MAKE) --no-print-directory soak PARTS=$*

sim: ## 10,000 seeds of the simulated cluster, all pairs of faults, and the mutations that they must catch
	@$(MAKE) --no-print-directory soak SEEDS=$(or $(SEEDS),10000) \
	  PARTS='sim-1 sim-pairs sim-tiered sim-backup sim-mirror sim-balancer sim-outages sim-remedies sim-raft sim-server sim-disk-errors mutations'

nemesis: build ## fault injection under load; SCENARIO=all, or names, numbers and ranges
	KLAMM_SOAK=1 $(INTEGRATION) -v -timeout 2h ./integration/nemesis -scenario $(SCENARIO)

mixed: soak-mixed ## clusters of klamm and Apache Kafka nodes, with three Kafka controllers

franz: soak-franz ## franz-go's own tests on one node, on three, and during restarts

stops: soak-stops ## controlled shutdowns with 1,000 partitions under load

stress: ## 30 minutes of saturation, pauses and packet loss without a false alarm
	@$(MAKE) --no-print-directory soak PARTS=stress STRESS=$(or $(STRESS),30m)

bench: ## benchmarks of the hot paths
	$(GO) test -run '^$$' -bench . -benchmem ./...

compare: PAGE = docs/internals/performance.md,integration/compare/results.md
compare: build ## klamm against Apache Kafka, the last release and the floor, into PAGE; about two hours. ONLY=regexp selects cases, ARGS adds flags
	$(GO) build -o bin/compare ./integration/compare
	bin/compare suite -json bin/compare.json -page '$(PAGE)' -only '$(value ONLY)' $(ARGS)
	$(GO) test -count 1 ./internal/lint -run TestReadme -rewrite
	$(if $(ONLY),,bin/compare tiering -json bin/compare-tiering.json)
	$(if $(ONLY),,bin/compare backup -json bin/compare-backup.json)
	$(if $(ONLY),,bin/compare mirror -json bin/compare-mirror.json)
	$(if $(ONLY),,bin/compare many-cores -json bin/compare-many-cores.json)

# Code that is only type-checked compiles faster without optimizations.
UNOPTIMIZED := '-gcflags=all=-N -l -dwarf=false'

lint: ## format, vet and staticcheck, and type checks for macOS and Windows
	@unformatted=$$($(GO) tool gofumpt -l .); if [ -n "$$unformatted" ]; then echo "not formatted (go tool gofumpt -w .):"; echo "$$unformatted"; exit 1; fi
	$(GO) vet -tags integration ./...
	GOGC=300 $(GO) tool staticcheck -tags integration ./...
	GOOS=darwin GOARCH=arm64 $(GO) vet $(UNOPTIMIZED) -tags integration ./...
	GOOS=windows $(GO) build $(UNOPTIMIZED) . ./admin ./cmd/klamm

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
	@sed -n 's/^\([a-z-]*\):.*## /\1: /p' $(MAKEFILE_LIST)
