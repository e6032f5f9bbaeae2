# Go and make are all that `make run` needs; `make test` wants a C compiler for
# the race detector, `make integration` kcat, a JDK, Maven, Python and Node.js.
GO ?= go
BIN := bin/klamm
VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo unknown)
LDFLAGS := -s -w -X main.version=$(VERSION)
# Without it, the binary shares its compiled packages with the tests and the linters.
TRIMPATH ?= -trimpath
export CGO_ENABLED := 0
LISTEN ?= localhost:9092
CONSOLE ?= localhost:8080
DATA ?=
FUZZTIME ?= 20s
SEEDS ?= 10000
SCENARIO ?= stated
TARGETS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64
FORMATS ?= archive deb image
DIST ?= dist
# make lint vets everything, so the tests need not do it again for each kind of build.
INTEGRATION := KLAMM=$(CURDIR)/$(BIN) $(GO) test -vet=off -tags integration -count 1

.PHONY: all build dist run test sim integration production compat soak nemesis mixed franz stops stress bench compare lint fuzz clean help

all: build

build: ## static binary in bin/
	$(GO) build $(TRIMPATH) -ldflags '$(LDFLAGS)' -o $(BIN) ./cmd/klamm

dist: ## release files in DIST: each of FORMATS for each of TARGETS
	@GO='$(GO)' VERSION='$(VERSION)' LDFLAGS='$(LDFLAGS)' TARGETS='$(TARGETS)' FORMATS='$(FORMATS)' DIST='$(DIST)' scripts/dist

run: build ## a development node on localhost:9092 and its console on localhost:8080; LISTEN, CONSOLE and DATA change that
	./$(BIN) server --dev --listen $(LISTEN) $(if $(CONSOLE),--console $(CONSOLE)) $(if $(DATA),--data $(DATA))

# Without a C compiler the race detector can not be built; the tests still are
# worth running.
CC_FOUND := $(shell command -v $${CC:-gcc} 2>/dev/null || command -v cc 2>/dev/null || command -v clang 2>/dev/null)
RACE := $(if $(CC_FOUND),-race)

# These tests repeat one goroutine's work thousands of times. The race detector has nothing to
# find in them, and makes them ten times slower. TestReplay and TestCells compare exact
# histories of the simulation, which repeat only on a quiet machine.
EXHAUSTIVE := ^Test(NoSpaceAtEveryWrite|PowerCutAtEvery(Change|WriteOfATrim)|CheckAcceptsAKillAtAnyWrite|MissingSegmentsAreRepairedInPieces|OffsetForTimestamp|CheckBolt(Noise)?|Levels|RecompressionStreams|ClaimedLengthsAllocateNothing)$$

# The slowest packages start first.
test: ## unit and datadriven tests, with the race detector
	@$(if $(CC_FOUND),:,echo "no C compiler found: testing without the race detector (install gcc to have it)")
	$(if $(CC_FOUND),CGO_ENABLED=1) $(GO) test -vet=off $(RACE) -timeout 5m -skip '$(EXHAUSTIVE)' ./raftlog ./storage ./...
	$(GO) test -vet=off -run '$(EXHAUSTIVE)' ./storage ./protocol/server ./raftlog ./protocol/batch
	$(if $(CC_FOUND),$(GO) test -vet=off ./integration/sim -run 'TestReplay|TestCells')

sim: ## 10,000 seeds of the simulated cluster, all pairs of faults, and the mutations that they must catch
	$(GO) test ./integration/sim -run 'TestSim|TestReplay|TestPairs' -timeout 3h -args -seeds $(SEEDS) -replays 100 -pair-rounds 6
	$(GO) test ./integration/mutation -count 1 -timeout 1h -args -catch

# The tests mostly wait for timeouts, so more packages run at once than there may be cores.
# The slowest start first. Other targets run what is left out; the skipped tests need a quiet machine.
integration: build ## the real binary with real clients, and 100 simulated clusters, without the long tests
	$(INTEGRATION) -timeout 1h -p 3 -parallel 3 -skip '^Test(Replay|Cells)$$|^TestRatesHold|^TestRelease' $(addprefix ./integration/,clients replication quorum operations) \
	  $$($(GO) list -tags integration ./integration/... | grep -Ev '/mutation$$')

# The gate runs a few tests that cross brokers, and make soak all of these packages.
PRODUCTION := $(addprefix ./integration/,transactions groups)
PRODUCTION_SHORT := ^Test(HealingDamagedReplicaLeadsOnlyAsTheLastOne|HealingFullLeaderHandsOver|LagOfShareGroup|HangingTransactions|RejectedAndExhausted|LocksSurviveAKilled)
production: build ## tests in the production profile: split roles, TLS, SCRAM, ACLs, two log directories, quotas and port mappings
	KLAMM_PROFILE=production $(INTEGRATION) -timeout 1h -p 3 $(if $(KLAMM_SOAK),$(PRODUCTION),-run '$(PRODUCTION_SHORT)' $(PRODUCTION) ./integration/storage)
	$(if $(KLAMM_SOAK),KLAMM_PROFILE=production $(INTEGRATION) -timeout 1h -run '^Test(Compaction|Healing|Detection)' ./integration/storage ./integration/failover)

compat: build ## the Go API and a rolling upgrade, against each release
	scripts/apidiff
	$(INTEGRATION) -parallel 4 ./integration/upgrade -run '^TestRelease'

soak: ## all long tests; three to four hours on two cores
	$(GO) test ./storage -count 1 -args -all-faults -compaction-seeds 2000
	$(GO) test ./broker/coordinator/group -count 1 -args -modern-seeds 5000
	KLAMM_SOAK=1 $(MAKE) integration production sim nemesis mixed franz stops stress SCENARIO=all
	KLAMM_SOAK=1 $(INTEGRATION) ./integration/security -run TestRatesHold

nemesis: build ## fault injection under load; SCENARIO=all, or names or numbers
	KLAMM_SOAK=1 $(INTEGRATION) -v -timeout 2h ./integration/nemesis -scenario $(SCENARIO)

mixed: build ## clusters of klamm and Apache Kafka nodes, with three Kafka controllers
	KLAMM_SOAK=1 $(INTEGRATION) -v -timeout 30m ./integration/upgrade -run '^TestMixed' -controllers 3

franz: build ## franz-go's own tests on one node, on three, and during restarts
	KLAMM_SOAK=1 $(INTEGRATION) -v -timeout 30m ./integration/replication -run TestFranz -suite

stops: build ## controlled shutdowns with 1,000 partitions under load
	KLAMM_SOAK=1 $(INTEGRATION) -v -timeout 30m ./integration/replication -run TestStopsOfManyPartitions -partitions 1000

stress: build ## 30 minutes of saturation, pauses and packet loss without a false alarm
	$(INTEGRATION) -v -timeout 1h ./integration/failover -run TestStress -stress 30m

bench: ## benchmarks of the hot paths
	$(GO) test -run '^$$' -bench . -benchmem ./...

compare: build ## klamm against Apache Kafka and the floor, into docs/performance.md; about 40 minutes. ONLY=regexp selects cases
	$(GO) build -o bin/compare ./integration/compare
	bin/compare suite -json bin/compare.json $(if $(ONLY),-only '$(ONLY)',-page docs/performance.md)

lint: ## format, vet, staticcheck
	@unformatted=$$($(GO) tool gofumpt -l .); if [ -n "$$unformatted" ]; then echo "not formatted (go tool gofumpt -w .):"; echo "$$unformatted"; exit 1; fi
	$(GO) vet -tags integration ./...
	GOGC=300 $(GO) tool staticcheck -tags integration ./...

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
