# Tests and checks (docs/dev/testing.md). The Makefile includes this file, and make help-test lists it.

FUZZTIME ?= 10s
REGRESSION_SQL ?= out/regression-sql

# For make sim and make twins: how many histories or scripts, and the seed of the first.
HISTORIES ?= 10000
SCRIPTS ?= 10000
FIRST ?= 0

# CI sets this to -short. The random tests then play fewer cases, and the drivers meet only the versions that their tests name.
FEWER_CASES ?=

# EVENT_LOOP=epoll, aio or io_uring: every Fencepost that a test, the twins or a soak starts runs on it. One that cannot is a failure.
ifdef EVENT_LOOP
export FENCEPOST_E2E_LOOP := $(EVENT_LOOP)
endif

# The program under test. Go's cache of results does not see it, hence -count=1. The timeout is for a package that hangs.
TESTED = $${FENCEPOST_E2E_PROGRAM:-$(CURDIR)/out/test/fencepost}
TEST_TIMEOUT ?= 25m
TESTFLAGS ?= -count=1 -timeout $(TEST_TIMEOUT) -vet=off

# The end-to-end tests compile in half the time without inlining.
NO_INLINING := '-gcflags=fencepost/test/e2e/...=-l -dwarf=false'

# A run of tests is $(GO_TEST) … $(TALLY). VERBOSE=1 shows what each test logs.
# The script steps.sh names a RECORD for each step. The records show at the end which tests have failed or were left out.
RECORD ?= /dev/null
GO_TEST = $(BUILD_ENV) FENCEPOST_E2E_PROGRAM=$(TESTED) $(GO) test -json $(TESTFLAGS) $(NO_INLINING)
TALLY = | tee -a $(RECORD) | out/test/tally $(if $(VERBOSE),-v)

# Go's cache keeps no test binaries. With these flags, a package that several targets run is linked once, and again only after a change.
# Go refuses them for two packages whose folders have the same name.
KEEP_BINARIES := -o out/test/binaries/ '-ldflags=-s -w'

# $(call only,A B) selects TestA and TestB, and runs the packages that have them one at a time. A name may be a regular expression.
alternatives = Test($(subst $() ,|,$(strip $(1))))
packages_with = $(sort $(dir $(shell grep -rlE --include='*_test.go' --exclude-dir=out '^func $(call alternatives,$(1))\b' .)))
only = $(KEEP_BINARIES) -p 1 -run '^$(call alternatives,$(1))$$' $(call packages_with,$(1))

# The system's PostgreSQL, and the versions that the argument, PG, FENCEPOST_PG or a flag -pg names.
NAMED = $(PG) $(FENCEPOST_PG) $(patsubst -pg=%,%,$(filter -pg=%,$(subst -pg ,-pg=,$(subst --pg,-pg,$(strip $(SOAKFLAGS) $(BENCHFLAGS))))))
servers = @scripts/install.sh ca-certificates postgresql $(if $(filter 19,$(1) $(NAMED)),patchelf) $(if $(strip $(1) $(NAMED)),&& $(BUILD_ENV) $(GO) run ./test/kit/pgversions $(1) $(NAMED))

.PHONY: postgresql
postgresql: pgversions ## PostgreSQL 12 to 19: the system's, 19 from a newer Debian, and the others from conda-forge by micromamba (ALL_VERSIONS=1: none may be missing)
	@scripts/install.sh patchelf || echo '== without it PostgreSQL 19 cannot be installed'
	@out/test/pgversions $(if $(ALL_VERSIONS),-all)

.PHONY: postgresql-system
postgresql-system:
	@scripts/install.sh ca-certificates postgresql

.PHONY: pgversions
pgversions: postgresql-system
	@$(BUILD_ENV) $(GO) build -o out/test/ ./test/kit/pgversions

.PHONY: test-program
test-program: postgresql-system
	@$(BUILD_ENV) $(GO) build -v -buildvcs=false -ldflags=-w -o out/test/ ./cmd/fencepost ./test/tally 2>&1 | scripts/build-progress.sh

# This builds even if the product does not, so it can report that too.
.PHONY: tally
tally:
	@$(BUILD_ENV) $(GO) build -buildvcs=false -ldflags=-w -o out/test/ ./test/tally

.PHONY: test-tools
test-tools: postgresql
	@scripts/install.sh psycopg python3-venv openssl set-user gcc
	@[ "$$(id -u)" -ne 0 ] || scripts/install.sh iproute2 iptables || echo '== without them the tests of network namespaces are skipped'

# All that the steps of test-all install. Some of them run side by side, and only one apt-get can run at a time. The Go modules are
# downloaded here too, because a download at idle priority can time out.
.PHONY: test-all-tools
test-all-tools:
	@scripts/install.sh ca-certificates postgresql patchelf git iproute2 iptables gcc pam pam-wrapper psycopg python3-venv openssl set-user java node php django odbc partman
	@$(MAKE) postgresql ALL_VERSIONS=1
	@$(GO) mod download
	@$(GO) -C test/parser mod download
	@$(BUILD_ENV) $(GO) run -n $(LINT) 2>/dev/null

# Tests with such names put an upper bound on a duration. They need a quiet machine, so they have their own target.
TIMED := Timed.*

# make test-drivers runs the tests with such names, with more drivers and versions than make test-long.
DRIVERS := .*Driver.*

# $(call in_turn,flags,packages,names) runs all tests but the timed ones and the named ones. A package whose tests can start PostgreSQL depends
# on real time, so it runs alone. With -p 1, not even the compiler runs beside it, so these packages are built beforehand, on all
# processors. The other packages run first, side by side.
in_turn = packages=$$($(GO) list $(2)); \
	alone=$$($(GO) list -test -f '{{.ImportPath}} {{.Deps}}' $$packages | sed -n 's|\.test .*/rig/pgcluster.*||p'); \
	together=$$(grep -vxF "$$alone" <<<"$$packages"); \
	skip='^$(call alternatives,$(TIMED) $(3))$$'; \
	{ \
		status=0; \
		$(GO_TEST) $(1) -skip "$$skip" $$together || status=$$?; \
		$(GO_TEST) $(1) $(KEEP_BINARIES) -c -json=false $$alone || status=$$?; \
		$(GO_TEST) $(1) $(KEEP_BINARIES) -skip "$$skip" -p 1 $$alone; \
		exit $$status; \
	} $(TALLY)

.PHONY: test-long
test-long: test-tools test-program ## the tests of all packages, on every version of PostgreSQL that is installed
	@export FENCEPOST_WORLD_FULL=1; $(call in_turn,,./...)

# The packages whose tests do less with -short.
SHORTENED = $(sort $(dir $(shell grep -rlF --include='*_test.go' --exclude-dir=out 'testing.Short()' .)))

# The tests of these packages are short soak runs. They test the soaks themselves, which are not shipped.
SOAK_FOLDERS := soak/cancelrace soak/load soak/matrix
SOAK_PACKAGES := $(SOAK_FOLDERS:%=./%/...)

# CI leaves the tests of these folders to make test-all.
NOT_IN_CI := $(SOAK_FOLDERS) test/parser

# These run in make test, make race-actors or targets of their own.
import_paths = $(shell $(GO) list $(1))
RUN_ELSEWHERE = $(filter-out $(call import_paths,$(SHORTENED)),$(call import_paths,$(QUICK_PACKAGES))) \
	$(call import_paths,$(RACE_PACKAGES) ./test/hasim ./test/twins $(SOAK_PACKAGES))

# This is the part of test-long that no other step of test-all runs.
.PHONY: test-rest
test-rest: test-tools test-program
	@export FENCEPOST_WORLD_FULL=1; $(call in_turn,,$(filter-out $(RUN_ELSEWHERE),$(call import_paths,./...)),$(DRIVERS))

.PHONY: test-soaks
test-soaks: test-tools test-program ## short runs of the soaks, which test the soaks themselves
	@export FENCEPOST_WORLD_FULL=1; $(call in_turn,,$(SOAK_PACKAGES))

# These check that each test has passed in one of the steps whose records are in the folder RESULTS (scripts/checks.sh).
RESULTS ?= out/test/all
AUDIT = cat $(RESULTS)/*.json | out/test/tally -audit test/left-out.txt

.PHONY: audit
audit:
	@$(AUDIT)

.PHONY: audit-ci
audit-ci:
	@$(AUDIT) -except '^($(subst $() ,|,$(NOT_IN_CI)))[ /]| $(call alternatives,$(TIMED))$$'

.PHONY: test-hasim
test-hasim: test-program ## the simulated failovers, which need no server and do not depend on real time
	@$(GO_TEST) $(FEWER_CASES) ./test/hasim $(TALLY)

.PHONY: test-twins
test-twins: test-tools test-program ## a few hundred random scripts, directly and through Fencepost
	@$(GO_TEST) $(FEWER_CASES) ./test/twins $(TALLY)

# This only builds the last release, for the tests that run it.
.PHONY: releases-compile
releases-compile: test-program
	@$(GO_TEST) -run '^TestReleasesBuild$$' ./test/e2e $(TALLY)

.PHONY: test-timed
test-timed: test-tools test-program ## the tests that put an upper bound on a duration, one at a time; run nothing beside them
	@$(GO_TEST) $(call only,$(TIMED)) $(TALLY)

# Pipelines, large messages, TLS, cancels, clients and servers that vanish, several loops, and a failover.
ON_EPOLL := Conversations ConversationsTogether MixedProtocolsUnderLoad DeepPipeline Copy HugeMessages ClientsSpeakTLS ServersSpeakTLS \
	CancelHitsItsOwn ClientsThatVanish NobodyGetsAnothersAnswer ReplayDeaths LoopsShareAConnection FailoverWithSessionState

.PHONY: test-epoll
test-epoll: test-tools test-program ## a part of the end-to-end tests on epoll and on aio; the others use io_uring where the system allows it
	@FENCEPOST_E2E_LOOP=epoll $(GO_TEST) $(call only,$(ON_EPOLL)) $(TALLY)
	@FENCEPOST_E2E_LOOP=aio $(GO_TEST) $(call only,$(ON_EPOLL)) $(TALLY)

.PHONY: test-drivers
test-drivers: test-tools test-program ## every driver, JDBC, node-postgres, PDO, ODBC and Django too, against every version
	@scripts/install.sh java node php django odbc partman
	@FENCEPOST_E2E_FULL=$(if $(FEWER_CASES),usual-versions,1) $(GO_TEST) $(call only,$(DRIVERS)) $(TALLY)

.PHONY: test-random
test-random: test-tools test-program ## only the tests with generated inputs: simulated histories, twin scripts and random runs of the pool
	@$(GO_TEST) $(call only,Histories SameSeedSameHistory Twins LanesInRandomWorlds RandomSequences ImpossibleEvents) $(TALLY)

.PHONY: test-parser
test-parser: test-program ## the readers of SQL against PostgreSQL's parser, on its regression suite and on generated texts (REGRESSION_SQL=folder)
	@[ -d '$(REGRESSION_SQL)' ] || scripts/regression-sql.sh '$(REGRESSION_SQL)'
	@(cd test/parser && $(GO_TEST) . -suite '$(abspath $(REGRESSION_SQL))') $(TALLY)

.PHONY: test-pam
test-pam: build-pam test-program ## logins by PAM, with the system's library
	@scripts/install.sh pam-wrapper
	@export FENCEPOST_E2E_PROGRAM=$(CURDIR)/bin/fencepost CGO_ENABLED=1; $(GO_TEST) -tags pam $(call only,PAMLogins) $(TALLY)

.PHONY: test-proxies
test-proxies: test-program ## behind PgBouncer 1.18 and pgpool-II 4.3, which are fetched from Debian 12
	@$(GO_TEST) -tags proxies $(call only,BehindOldProxies ClientsTakeTurnsBehindPgpool LoginSettingsBehindPgBouncer) $(TALLY)

.PHONY: test-haproxy
test-haproxy: test-program ## three members behind Debian 12's HAProxy, with the settings of docs/fleet.md
	@$(GO_TEST) -tags proxies $(call only,BehindHAProxy) $(TALLY)

.PHONY: test-asyncpg
test-asyncpg: build ## asyncpg's own tests, directly and in both modes (PG=version, RUN=its tests); about five minutes
	$(call servers)
	FENCEPOST_E2E_PROGRAM=$(CURDIR)/bin/fencepost scripts/test-asyncpg.sh -pg '$(PG)' -only '$(RUN)'

.PHONY: test-monitoring
test-monitoring: ## the status page in Chromium, its cost, and the alerts in Prometheus (FENCEPOST_E2E_FOR=1h: that long a calm)
	@command -v prometheus promtool >/dev/null || { echo '== install Prometheus first (Debian: prometheus; the package starts a service)'; exit 1; }
	@scripts/install.sh postgresql node chromium
	npm install --prefix out/browser --ignore-scripts --no-audit --no-fund playwright-core@1.66.1 axe-core@4.14.2
	NODE_PATH=$(CURDIR)/out/browser/node_modules $(GO) test -count=1 -timeout 2h -v -tags monitoring -run '^TestMonitoring' ./test/e2e/operations

.PHONY: test-managers
test-managers: build ## sources against real Patroni, etcd, pg_auto_failover and repmgr (RUN=tests; docs/dev/testing.md); about 15 minutes
	@scripts/install.sh postgresql managers
	FENCEPOST_E2E_PROGRAM=$(CURDIR)/bin/fencepost $(BUILD_ENV) $(GO) test -count=1 -timeout 40m -v -tags managers -run '$(or $(RUN),PatroniEtcd|EtcdLogin|AutoFailover|Repmgr|Liars|StaleRDS|Gossip)' ./test/managers

.PHONY: test-kubernetes
test-kubernetes: build ## sources and the chart's Role on a real Kubernetes API server, with real Patroni (as root; RUN=a part); under 10 minutes
	@scripts/install.sh postgresql managers
	PATH=$$(scripts/tools.sh helm kube-apiserver); FENCEPOST_E2E_PROGRAM=$(CURDIR)/bin/fencepost \
		$(GO) test -count=1 -timeout 30m -v -tags managers -run 'TestKubernetes/$(RUN)' ./test/managers

.PHONY: sim
sim: ## 10000 simulated histories of a cluster (HISTORIES=n, FIRST=seed, LOOPS=n); a failure prints its seed
	$(BUILD_ENV) $(GO) test -count=1 -timeout 6h -v ./test/hasim -run TestHistories -histories $(HISTORIES) -first $(FIRST) $(if $(LOOPS),-loops $(LOOPS)) -progress

.PHONY: sim-rules
sim-rules: ## the simulation with each rule switched off in turn: within how many histories (HISTORIES=n) it is missed
	$(BUILD_ENV) $(GO) test -count=1 -timeout 6h -v ./test/hasim -run TestRules -within $(HISTORIES) -first $(FIRST)

.PHONY: twins
twins: ## 10000 random scripts, directly and through Fencepost (SCRIPTS=n, FIRST=seed, PG=version, ON=settings, STANDBY=true or false); a failure prints its seed and arm
	$(call servers)
	$(BUILD_ENV) $(GO) test -count=1 -timeout 6h -v ./test/twins -run TestTwins -scripts $(SCRIPTS) -first $(FIRST) -pg '$(PG)' -on '$(ON)' -standby '$(STANDBY)'

.PHONY: cover
cover: test-tools test-program ## the statements of the product that the tests run, by package and as a page in out/cover; about 25 minutes
	@$(BUILD_ENV) scripts/cover.sh $(TESTFLAGS)

.PHONY: mutants
mutants: test-tools ## one-line changes in the code of the invariants and logins, and those that no test notices (SEED=n, COUNT=50); about 45 minutes
	@$(BUILD_ENV) $(GO) run ./test/mutants -seed $(or $(SEED),1) -count $(or $(COUNT),50)

.PHONY: fuzz
fuzz: ## each fuzz target for FUZZTIME (10s), also after one has failed (ONLY=part of a package's or target's name)
	@$(BUILD_ENV) scripts/fuzz.sh -vet=off -fuzztime $(FUZZTIME)

.PHONY: arch
arch: ## the rules a machine can check: imports, purity, package docs, SQLSTATEs
	@$(BUILD_ENV) $(GO) test -count=1 ./test/arch

.PHONY: vet
vet: vet-tagged ## go vet on all packages, and vet-tagged
	@$(BUILD_ENV) $(GO) vet ./...

.PHONY: vet-tagged
vet-tagged: ## compile and vet the files that need a build tag
	@scripts/install.sh gcc pam
	@$(BUILD_ENV) scripts/vet-tagged.sh

.PHONY: vuln
vuln: ## known vulnerabilities that the code can reach, by govulncheck; needs the Go project's database (VULNFLAGS='-db URL': a copy of it)
	@$(BUILD_ENV) $(GO) run $(GOVULNCHECK) $(VULNFLAGS) ./cmd/...

.PHONY: race
race: test-tools ## all tests under the race detector (cgo, so gcc)
	@scripts/install.sh gcc
	CGO_ENABLED=1 $(GO) test -race -timeout 20m -p 1 ./...

# The package cluster takes longest, so it comes first.
RACE_FOLDERS := ./cluster/... ./actors/... ./internal/catalog/catalogcache/... ./internal/eventloop/... ./internal/supervision/... ./supervisor/...

# A package that imports none of these has no actor, lock or goroutine. The race detector would only make its tests several times slower.
CONCURRENT_IMPORTS := sync|sync/atomic|fencepost/internal/(guard|eventloop)|github.com/asynkron/protoactor-go/actor
RACE_PACKAGES = $(shell $(GO) list -f '{{.ImportPath}} {{join .Imports " "}}' $(RACE_FOLDERS) | grep -E ' ($(CONCURRENT_IMPORTS))( |$$)' | cut -d' ' -f1)

# This only fills the build cache for race-actors.
.PHONY: race-compile
race-compile:
	@$(BUILD_ENV) CGO_ENABLED=1 $(GO) list -race -test -export $(RACE_PACKAGES) >/dev/null

.PHONY: race-actors
race-actors: test-program ## the actors and the other packages whose state several goroutines share, under the race detector
	$(call servers)
	@scripts/install.sh gcc
	@export CGO_ENABLED=1 GORACE=atexit_sleep_ms=0; $(call in_turn,-race $(FEWER_CASES),$(RACE_PACKAGES))

.PHONY: race-timed
race-timed: test-program ## the timed tests of those packages under the race detector; run nothing beside them
	$(call servers)
	@scripts/install.sh gcc
	@export CGO_ENABLED=1; $(GO_TEST) -race -p 1 -run '^Test$(TIMED)' $(filter $(RACE_FOLDERS:...=%),$(call packages_with,$(TIMED))) $(TALLY)
