# Every target installs what it lacks where it can (scripts/install.sh) and says so where it cannot.
# Go is the only thing that must be there: scripts/go.sh finds one or says what to install.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

# Looked for once, when a target first needs it.
GO = $(eval GO := $$(shell scripts/go.sh))$(if $(GO),$(GO),$(error no Go toolchain))
FUZZTIME ?= 10s
LINT := github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.15.0

# Not from the cache: some tests build the program and run it, which the cache does not see. make test has vetted before.
# The timeout is for a package that hangs. Beside a busy core the longest packages need more than ten minutes.
TESTFLAGS ?= -count=1 -timeout 25m -vet=off

# The end-to-end tests compile in half the time without inlining. The flags leave the product's packages alone.
QUICKLY := '-gcflags=fencepost/test/e2e=-l -dwarf=false'

# What waits longest for servers and clocks begins first, and everything else runs beside it.
LONG := /test/(e2e|hasim|twins)$$|/cmd/fencepost$$|/soak/(load|fleet|matrix|cancelrace|trial|rig/pgcluster)|/cluster$$|/internal/(catalog|eventloop)$$

# Tests whose names begin like this put an upper bound on a duration. They need a quiet machine, so they have their own target.
TIMED := TestTimed
TIMED_PACKAGES = $(sort $(dir $(shell grep -rl --include='*_test.go' --exclude-dir=out '^func $(TIMED)' .)))

# For make bench: the loads beside pgbench's select-only transactions over TCP.
PARTS ?= $(if $(QUICK),,all)

# For make sim and make twins: how many histories or scripts, and the seed of the first.
HISTORIES ?= 10000
SCRIPTS ?= 10000
FIRST ?= 0

# EVENT_LOOP=epoll or io_uring: every Fencepost that a test, the twins or a soak starts runs on it. One that cannot is a failure.
ifdef EVENT_LOOP
export FENCEPOST_E2E_LOOP := $(EVENT_LOOP)
endif

.PHONY: help
help: ## this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-14s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)
	@echo
	@echo "  Needs Go 1.26 or newer. 'make test', 'demo', 'bench' and 'soak' need PostgreSQL; 'make test' also psycopg; race"
	@echo "  tests need gcc. As root on Debian they are installed when missing. Other versions of PostgreSQL need micromamba."

.PHONY: build
build: ## bin/fencepost
	$(GO) build -ldflags "$$(scripts/commit.sh)" -o bin/ ./cmd/...

PREFIX ?= /usr/local

.PHONY: install
install: ## a static program, man pages, completions and guides below PREFIX (/usr/local; DESTDIR goes before it)
	@scripts/stage.sh
	CGO_ENABLED=0 $(GO) build -trimpath -buildvcs=false -ldflags "-s -w $$(scripts/commit.sh)" -o out/stage/fencepost ./cmd/fencepost
	@scripts/place.sh install "$(DESTDIR)$(PREFIX)"

.PHONY: uninstall
uninstall: ## what make install has put below PREFIX
	@scripts/place.sh uninstall "$(DESTDIR)$(PREFIX)"

.PHONY: build-pam
build-pam: ## bin/fencepost with PAM (cgo: needs gcc and libpam's headers)
	@scripts/install.sh gcc pam
	CGO_ENABLED=1 $(GO) build -tags pam -ldflags "$$(scripts/commit.sh)" -o bin/ ./cmd/...

# Systems and processors besides Linux on amd64 that the program is built for.
ELSEWHERE := linux/arm64 darwin/amd64 darwin/arm64 freebsd/amd64 freebsd/arm64

.PHONY: build-elsewhere
build-elsewhere: ## that the program builds for Linux on arm64, macOS and FreeBSD
	@for to in $(ELSEWHERE); do \
		echo "== $$to"; \
		CGO_ENABLED=0 GOOS=$${to%/*} GOARCH=$${to#*/} $(GO) build -o /dev/null ./cmd/fencepost; \
	done

# The compiler and the simulations spend a third of their time collecting garbage at GOGC=100. Fencepost as a process keeps its own value.
# A fifth of the compiler's time goes into debugging information that no test reads. Other modules keep their flags, and so their place in the cache.
.PHONY: test
test: export GOGC ?= 400
test: ## vet and the tests, with real PostgreSQL 12 to 18 (ALL_VERSIONS=1: none of them may be missing)
	@scripts/install.sh ca-certificates
	@export GOFLAGS="$$($(GO) env GOFLAGS) -gcflags=fencepost/...=-dwarf=false"; \
		$(MAKE) --no-print-directory -j2 test-tools test-program; \
		export FENCEPOST_E2E_PROGRAM=$${FENCEPOST_E2E_PROGRAM:-$(CURDIR)/out/test/fencepost}; \
		all=$$($(GO) list ./...); \
		$(GO) test $(TESTFLAGS) $(QUICKLY) -short -p 4 -skip '^$(TIMED)' $$(grep -E '$(LONG)' <<<"$$all") $$(grep -vE '$(LONG)' <<<"$$all")
	@out/test/pgversions

.PHONY: test-timed
test-timed: export GOGC ?= 400
test-timed: test-tools build ## the tests that put an upper bound on a duration, one at a time; run nothing beside them
	GOFLAGS="$$($(GO) env GOFLAGS) -gcflags=fencepost/...=-dwarf=false" FENCEPOST_E2E_PROGRAM=$${FENCEPOST_E2E_PROGRAM:-$(CURDIR)/bin/fencepost} \
		$(GO) test $(TESTFLAGS) $(QUICKLY) -p 1 -run '^$(TIMED)' $(TIMED_PACKAGES)

# Pipelines, large messages, TLS, cancels, clients and servers that vanish, several loops, and a failover.
ON_EPOLL := Conversations ConversationsTogether MixedProtocolsUnderLoad DeepPipeline Copy HugeMessages ClientsSpeakTLS ServersSpeakTLS \
	CancelHitsItsOwn ClientsThatVanish NobodyGetsAnothersAnswer ReplayDeaths LoopsShareAConnection FailoverWithSessionState

.PHONY: test-epoll
test-epoll: test-tools ## a part of the end-to-end tests on epoll; make test uses io_uring where the system allows it
	GOFLAGS="$$($(GO) env GOFLAGS) -gcflags=fencepost/...=-dwarf=false" FENCEPOST_E2E_LOOP=epoll \
		$(GO) test $(TESTFLAGS) $(QUICKLY) -short -run '^Test($(subst $() ,|,$(ON_EPOLL)))$$' ./test/e2e

.PHONY: test-random
test-random: test-tools ## the tests with generated inputs, at several times the length that make test gives them
	$(GO) test $(TESTFLAGS) -run '^Test(Histories|SameSeedSameHistory|Twins|LanesInRandomWorlds|RandomSequences|ImpossibleEvents)$$' ./test/hasim ./test/twins ./actors/lane/...

# Beside the installations, which mostly wait. It follows pgversions, since two compilers would both build what the two share.
.PHONY: test-program
test-program: pgversions
	$(GO) vet ./...
	$(GO) build -ldflags=-w -o out/test/ ./cmd/fencepost

.PHONY: postgresql postgresql-system pgversions
postgresql: postgresql-system pgversions ## PostgreSQL 12 to 18 for the tests: the system's, and the others from conda-forge if there is micromamba
	out/test/pgversions $(if $(ALL_VERSIONS),-all)

postgresql-system:
	@scripts/install.sh ca-certificates postgresql

pgversions:
	$(GO) build -o out/test/ ./test/kit/pgversions

# The system's PostgreSQL, and the versions that the argument, PG, FENCEPOST_PG or a flag -pg names.
NAMED = $(PG) $(FENCEPOST_PG) $(patsubst -pg=%,%,$(filter -pg=%,$(subst -pg ,-pg=,$(subst --pg,-pg,$(strip $(SOAKFLAGS) $(BENCHFLAGS))))))
servers = @scripts/install.sh ca-certificates postgresql $(if $(strip $(1) $(NAMED)),&& $(GO) run ./test/kit/pgversions $(1) $(NAMED))

.PHONY: test-tools
test-tools: postgresql
	@scripts/install.sh psycopg openssl
	@[ "$$(id -u)" -ne 0 ] || scripts/install.sh iproute2 iptables || echo '== without them the tests of network namespaces are skipped'

.PHONY: test-drivers
test-drivers: test-tools ## every driver, JDBC, node-postgres, PDO and Django too, against every version (needs Java, Maven, Node)
	@scripts/install.sh node php django
	FENCEPOST_E2E_FULL=1 $(GO) test -count=1 -timeout 20m -run 'Driver' ./test/e2e

# One at a time: they judge by a clock, or lose a race against a test beside them.
QUIET := LookupsSurviveFailovers RefusalsAreTheSame CancelFreesACommit EverythingRotates FailoverTransactionMode FleetMembersGo

.PHONY: test-quiet
test-quiet: test-tools build ## the tests that need a machine that does nothing else (FENCEPOST_E2E_FOR=10m: secrets rotate that long)
	@for name in $(QUIET); do \
		FENCEPOST_E2E_PROGRAM=$(CURDIR)/bin/fencepost FENCEPOST_E2E_FULL=1 FENCEPOST_E2E_FOR=$${FENCEPOST_E2E_FOR:-30s} \
			$(GO) test -count=1 -timeout 2h -v $(QUICKLY) -run "^Test$$name\$$" ./test/e2e; \
	done

.PHONY: test-full
test-full: test-tools ## the random and repeated tests at length, and failovers on more versions
	@scripts/install.sh node
	FENCEPOST_E2E_FULL=1 FENCEPOST_WORLD_FULL=1 $(GO) test -count=1 -timeout 1h -p 1 -skip '^Test($(subst $() ,|,$(QUIET)))$$' ./...

.PHONY: test-asyncpg
test-asyncpg: build ## asyncpg's own tests, directly and in both modes (PG=version, RUN=its tests); about five minutes
	$(call servers)
	FENCEPOST_E2E_PROGRAM=$(CURDIR)/bin/fencepost scripts/test-asyncpg.sh -pg '$(PG)' -only '$(RUN)'

REGRESSION_SQL ?= out/regression-sql

.PHONY: test-parser
test-parser: ## the readers of SQL against PostgreSQL's parser, on its regression suite and on generated texts (REGRESSION_SQL=folder, else from Debian)
	@[ -d '$(REGRESSION_SQL)' ] || scripts/regression-sql.sh '$(REGRESSION_SQL)'
	$(GO) test -C test/parser -count=1 -timeout 30m -vet=off -v . -suite '$(abspath $(REGRESSION_SQL))'

.PHONY: test-pam
test-pam: build-pam ## logins by PAM, with the system's library
	@scripts/install.sh postgresql pam-wrapper
	FENCEPOST_E2E_PROGRAM=$(CURDIR)/bin/fencepost CGO_ENABLED=1 $(GO) test -count=1 -tags pam -run PAM ./test/e2e

.PHONY: release
release: ## out/release: packages, archives, chart, SBOMs, checksums (VERSION=1.2.3, ARCHES="amd64 arm64")
	@scripts/release.sh

.PHONY: test-install
test-install: ## make install and uninstall, from a clone of the last commit
	@scripts/test-install.sh

.PHONY: test-package
test-package: ## install, upgrade under load and purge the .deb in a bare Debian 12 with systemd (as root)
	@ARCHES=$$($(GO) env GOARCH) scripts/release.sh
	@scripts/test-package.sh

.PHONY: test-deploy
test-deploy: build ## lint chart, manifests and compose file, and run a fleet with the settings of each (as root)
	@scripts/test-deploy.sh

.PHONY: docs
docs: ## the documentation site in out/site; a broken link is an error
	@PATH=$$(scripts/tools.sh mkdocs); mkdocs build --strict

.PHONY: pictures
pictures: build ## the pictures of a failover, the status page and top in docs/pictures, from a running fleet (as root)
	@scripts/install.sh chromium
	@scripts/pictures.sh

.PHONY: test-docs
test-docs: build ## run the commands and check the settings of the site's pages (as root)
	@scripts/test-docs.sh

.PHONY: test-monitoring
test-monitoring: ## the status page in Chromium, its cost, and the alerts in Prometheus (FENCEPOST_E2E_FOR=1h: that long a calm)
	@command -v prometheus promtool >/dev/null || { echo '== install Prometheus first (Debian: prometheus; the package starts a service)'; exit 1; }
	@scripts/install.sh postgresql node chromium
	npm install --prefix out/browser --ignore-scripts --no-audit --no-fund playwright-core@1.66.1 axe-core@4.14.1
	NODE_PATH=$(CURDIR)/out/browser/node_modules $(GO) test -count=1 -timeout 2h -v -tags monitoring -run '^TestMonitoring' ./test/e2e

.PHONY: test-proxies
test-proxies: build ## behind PgBouncer 1.18 and pgpool-II 4.3, which are fetched from Debian 12
	@scripts/install.sh postgresql
	FENCEPOST_E2E_PROGRAM=$(CURDIR)/bin/fencepost $(GO) test -count=1 -v -tags proxies -run BehindOldProxies ./test/e2e

.PHONY: test-haproxy
test-haproxy: build ## three members behind Debian 12's HAProxy, with the settings of docs/fleet.md; under a minute
	@scripts/install.sh postgresql
	FENCEPOST_E2E_PROGRAM=$(CURDIR)/bin/fencepost $(GO) test -count=1 -v -tags proxies -run BehindHAProxy ./test/e2e

.PHONY: test-managers
test-managers: build ## sources against real Patroni, etcd, pg_auto_failover and repmgr (RUN=tests; docs/managers.md); about 15 minutes
	@scripts/install.sh postgresql managers
	FENCEPOST_E2E_PROGRAM=$(CURDIR)/bin/fencepost $(GO) test -count=1 -timeout 40m -v -tags managers -run '$(or $(RUN),PatroniEtcd|EtcdLogin|AutoFailover|Repmgr|Liars|StaleRDS|Gossip)' ./test/managers

.PHONY: test-kubernetes
test-kubernetes: build ## sources and the chart's Role on a real Kubernetes API server, with real Patroni (as root; RUN=a part); under 10 minutes
	@scripts/install.sh postgresql managers
	PATH=$$(scripts/tools.sh helm kube-apiserver); FENCEPOST_E2E_PROGRAM=$(CURDIR)/bin/fencepost \
		$(GO) test -count=1 -timeout 30m -v -tags managers -run 'TestKubernetes/$(RUN)' ./test/managers

.PHONY: arch
arch: ## the rules a machine can check: imports, purity, package docs, SQLSTATEs
	$(GO) test -count=1 .

.PHONY: race
race: test-tools ## all tests under the race detector (cgo, so gcc)
	@scripts/install.sh gcc
	CGO_ENABLED=1 $(GO) test -race -timeout 20m -p 1 ./...

.PHONY: race-actors
race-actors: ## the actors, the event loops and the supervisor under the race detector
	$(call servers)
	@scripts/install.sh gcc
	CGO_ENABLED=1 $(GO) test -race -count=1 -timeout 12m -vet=off -p 2 ./actors/... ./internal/eventloop/... ./supervisor/...

.PHONY: vet-tagged
vet-tagged: ## compile and vet the files that need a build tag
	@scripts/install.sh gcc pam
	@scripts/vet-tagged.sh

.PHONY: lint
lint: ## golangci-lint, with gofmt and vet, on what is new since bf8ab11, tests too (built from its module on first use: minutes)
	$(GO) run $(LINT) run ./...

.PHONY: check
check: arch vet-tagged lint race ## arch, vet-tagged, lint, race

.PHONY: fuzz
fuzz: ## every fuzz target for FUZZTIME (10s)
	@for pkg in $$($(GO) list ./...); do \
		list=$$($(GO) test -list '^Fuzz' $$pkg); \
		for f in $$(grep '^Fuzz' <<<"$$list" || true); do \
			echo "== $$pkg $$f"; \
			$(GO) test -run '^$$' -fuzz "^$$f\$$" -fuzztime $(FUZZTIME) $$pkg; \
		done; \
	done

.PHONY: bench
bench: ## Fencepost beside PgBouncer in one run; a missed aim fails (QUICK=1: under five minutes; ONLY=loads; PGBOUNCER=path; PEERS)
	$(MAKE) --no-print-directory bench-cost FENCEPOST= ONLY= SET= UPDATE=
	$(call servers,18)
	$(GO) run ./soak/bench $(if $(QUICK),-quick) -parts "$(PARTS)" $(if $(PGBOUNCER),-pgbouncer $(PGBOUNCER)) $(BENCHFLAGS)

COUNT = $(GO) run ./soak/count -fencepost '$(FENCEPOST)' -only '$(ONLY)' $(if $(SET),-set '$(SET)')

.PHONY: bench-cost
bench-cost: ## instructions per transaction; 2 % above the baseline fails (UPDATE=1: a new baseline; ONLY=loads; FENCEPOST=path; SET=setting)
	$(call servers,18)
	@scripts/install.sh valgrind
	$(COUNT) $(if $(UPDATE),-update) cost

.PHONY: bench-loops
bench-loops: ## CPU per transaction with one and two event loops, on an idle machine (FENCEPOST=path; SET=setting)
	$(call servers,18)
	$(COUNT) loops

.PHONY: bench-sharing
bench-sharing: ## fails if two event loops share a cache line that each transaction writes; several minutes (ONLY=loads; FENCEPOST=path)
	$(call servers,18)
	@scripts/install.sh valgrind
	$(COUNT) sharing

.PHONY: bench-catalog
bench-catalog: ## what the catalog costs on large schemas, beside PgBouncer; a missed aim fails (SCALE=1: full size, not a tenth; ONLY=scenarios)
	$(call servers,18)
	$(GO) run ./soak/benchcatalog $(if $(SCALE),-scale $(SCALE)) $(if $(ONLY),-only $(ONLY)) \
		$(if $(FENCEPOST),-fencepost $(FENCEPOST)) $(if $(PGBOUNCER),-pgbouncer $(PGBOUNCER)) $(BENCHFLAGS)

.PHONY: demo
demo: ## a primary, two standbys, three members, a live load, and a failover after 30 s; Ctrl-C ends and cleans up
	@scripts/install.sh ca-certificates postgresql
	@echo 'Building Fencepost, a dot for each package. The first time takes longest.'
	@$(GO) build -v -o bin/ ./cmd/fencepost 2>&1 | { n=0; while read -r line; do case $$line in \
		'go: downloading '*) ;; *' '*) echo "$$line"; continue ;; esac; printf .; ((++n % 72)) || echo; done; echo; }
	@exec bin/fencepost demo

.PHONY: soak
soak: ## failovers of three kinds with Fencepost and with a control that has to fail: under five minutes
	$(call servers)
	$(GO) run ./soak/cmd matrix -short -fresh -out out/matrix-short -events switchover,crash,demote-in-place \
		-per-event 1 -arms fencepost,control -clients 20 $(SOAKFLAGS)

.PHONY: soak-long
soak-long: ## failovers of every kind with six arms, about 80 minutes; goes on where it was interrupted
	$(call servers)
	$(GO) run ./soak/cmd matrix $(SOAKFLAGS)

COMMITS_MATRIX = matrix -short -in-flight -after 2s -clients 40
COMMITS_EVENTS = -arms fencepost-resolve -events crash,freeze,partition,switchover -per-event 13

.PHONY: soak-commits
soak-commits: ## 104 failovers with resolve_commits, and a control that has to fail: about 20 minutes; goes on where it was interrupted
	$(call servers)
	$(GO) run ./soak/cmd $(COMMITS_MATRIX) $(COMMITS_EVENTS) -out out/commits-sync $(SOAKFLAGS)
	$(GO) run ./soak/cmd $(COMMITS_MATRIX) $(COMMITS_EVENTS) -out out/commits-async -sync=false $(SOAKFLAGS)
	$(GO) run ./soak/cmd $(COMMITS_MATRIX) -arms control-status -events crash -per-event-others 3 -sync=false -out out/commits-control $(SOAKFLAGS)

.PHONY: soak-minute
soak-minute: test-tools ## one minute of mixed load with clients and backends killed at random
	$(GO) run ./soak/cmd load -duration 1m -restart 20s $(SOAKFLAGS)

.PHONY: soak-load
soak-load: test-tools ## twenty minutes of the same
	$(GO) run ./soak/cmd load -duration 20m $(SOAKFLAGS)

.PHONY: soak-cancel
soak-cancel: ## 45 minutes of cancels at random moments, and the control that has to be caught
	$(call servers,18)
	$(GO) run ./soak/cmd cancel $(SOAKFLAGS)
	$(GO) run ./soak/cmd cancel -control -late=false -per-cell 1000 -total 0 -cell-limit 4m $(SOAKFLAGS)

.PHONY: soak-fleet
soak-fleet: ## a fleet of three: split brains, cancels, loss, one-way networks, a partition, switchovers, restarts; about 20 minutes
	$(call servers)
	@[ "$$(id -u)" -ne 0 ] || scripts/install.sh iproute2 iptables || echo '== without them the network is one of ports'
	$(GO) run ./soak/cmd fleet $(SOAKFLAGS)

.PHONY: soak-fresh
soak-fresh: ## two million reads on standbys that lag and fail over, with a control; then what standbys save and cost
	$(call servers)
	$(GO) run ./soak/cmd fresh $(SOAKFLAGS)

.PHONY: sim
sim: ## 10000 simulated histories of a cluster (HISTORIES=n, FIRST=seed, LOOPS=n); a failure prints its seed
	$(GO) test -count=1 -timeout 6h -v ./test/hasim -run TestHistories -histories $(HISTORIES) -first $(FIRST) $(if $(LOOPS),-loops $(LOOPS)) -progress

.PHONY: sim-rules
sim-rules: ## the simulation with each rule switched off in turn: within how many histories (HISTORIES=n) it is missed
	$(GO) test -count=1 -timeout 6h -v ./test/hasim -run TestRules -within $(HISTORIES) -first $(FIRST)

.PHONY: twins
twins: ## 10000 random scripts, directly and through Fencepost (SCRIPTS=n, FIRST=seed, PG=version, ON=settings, STANDBY=true); a failure prints its seed
	$(call servers)
	$(GO) test -count=1 -timeout 6h -v ./test/twins -run TestTwins -scripts $(SCRIPTS) -first $(FIRST) -pg '$(PG)' -on '$(ON)' -standby=$(or $(STANDBY),false)

.PHONY: clean
clean: ## what the targets above left in this folder
	rm -rf bin out
