# Soak runs and benchmarks (docs/dev/soak.md, docs/dev/benchmark.md). The Makefile includes this file, and make help-soak lists it.

# For make bench: the loads beside pgbench's select-only transactions over TCP.
PARTS ?= $(if $(QUICK),,all)

POOL_SCENES = pools-row-lock,pools-after-insert,pools-table-lock,pools-slow

COMMITS_MATRIX = matrix -short -in-flight -after 2s -clients 40 -per-event 4
COMMITS_EVENTS = crash,freeze,partition,switchover,crash-backend,crash-in-place

.PHONY: soak-long
soak-long: ## failovers of every kind with six arms, about 100 minutes; goes on where it was interrupted
	$(call servers)
	$(BUILD_ENV) $(GO) run ./soak/cmd matrix $(SOAKFLAGS)

.PHONY: soak-commits
soak-commits: ## 52 failovers and crashes with resolve_commits, and a control that has to fail: about 10 minutes; goes on where it was interrupted
	$(call servers)
	$(BUILD_ENV) $(GO) run ./soak/cmd $(COMMITS_MATRIX) -arms fencepost-resolve -events $(COMMITS_EVENTS),quorum -out out/commits-sync $(SOAKFLAGS)
	$(BUILD_ENV) $(GO) run ./soak/cmd $(COMMITS_MATRIX) -arms fencepost-resolve -events $(COMMITS_EVENTS) -out out/commits-async -sync=false $(SOAKFLAGS)
	$(BUILD_ENV) $(GO) run ./soak/cmd $(COMMITS_MATRIX) -arms control-status -events crash -per-event-others 3 -sync=false -out out/commits-control $(SOAKFLAGS)

.PHONY: soak-minute
soak-minute: test-tools ## one minute of mixed load with clients and backends killed at random
	$(GO) run ./soak/cmd load -duration 1m -restart 20s $(SOAKFLAGS)

.PHONY: soak-load
soak-load: test-tools ## twenty minutes of the same
	$(GO) run ./soak/cmd load -duration 20m $(SOAKFLAGS)

.PHONY: soak-cancel
soak-cancel: ## 45 minutes of cancels at random moments, and the control that has to be caught
	$(call servers,18)
	$(BUILD_ENV) $(GO) run ./soak/cmd cancel $(SOAKFLAGS)
	$(BUILD_ENV) $(GO) run ./soak/cmd cancel -control -late=false -per-cell 1000 -total 0 -cell-limit 4m $(SOAKFLAGS)

.PHONY: soak-fleet
soak-fleet: ## a fleet of three: split brains, cancels, loss, one-way networks, a partition, switchovers, restarts; about 20 minutes
	$(call servers)
	@[ "$$(id -u)" -ne 0 ] || scripts/install.sh iproute2 iptables || echo '== without them the network is one of ports'
	$(BUILD_ENV) $(GO) run ./soak/cmd fleet $(SOAKFLAGS)

.PHONY: soak-routine
soak-routine: ## six real pools on a fleet, through scaling, restarts, upgrades, reloads, rotations, migrations, switchovers and failovers; about nine minutes
	$(call servers)
	@scripts/install.sh git java node python3-venv
	@$(BUILD_ENV) $(GO) run ./soak/cmd routine $(SOAKFLAGS)

.PHONY: soak-kubernetes
soak-kubernetes: ## the image and the chart on a real Kubernetes node, through rollouts, evictions and failovers (as root, with micromamba); about 13 minutes
	$(call servers)
	@scripts/install.sh git java node python3-venv buildah iproute2 iptables
	@$(BUILD_ENV) $(GO) run ./soak/cmd kubernetes $(SOAKFLAGS)

.PHONY: soak-fresh
soak-fresh: ## two million reads on standbys that lag and fail over, with a control; then what standbys save and cost
	$(call servers)
	$(BUILD_ENV) $(GO) run ./soak/cmd fresh $(SOAKFLAGS)

RUN_COUNTER = $(GO) run ./soak/bench/count -fencepost '$(FENCEPOST)' -only '$(ONLY)' $(if $(SET),-set '$(SET)')

.PHONY: bench-cost
bench-cost: ## instructions per transaction; 2 % above the baseline fails (UPDATE=1: a new baseline; ONLY=loads; FENCEPOST=path; SET=setting)
	$(call servers,18)
	@scripts/install.sh valgrind
	$(RUN_COUNTER) $(if $(UPDATE),-update) cost

.PHONY: bench-loops
bench-loops: ## CPU per transaction with one and two event loops, on an idle machine (FENCEPOST=path; SET=setting)
	$(call servers,18)
	$(RUN_COUNTER) loops

.PHONY: bench-sharing
bench-sharing: ## fails if two event loops share a cache line that each transaction writes; several minutes (ONLY=loads; FENCEPOST=path)
	$(call servers,18)
	@scripts/install.sh valgrind
	$(RUN_COUNTER) sharing

.PHONY: bench-overload
bench-overload: ## what clients see when slow work fills the pool, beside PgBouncer; a missed aim fails (ONLY=scenes); seven minutes
	$(call servers,18)
	@scripts/install.sh java node python3-venv
	@$(BUILD_ENV) $(GO) run ./soak/bench/overload $(if $(ONLY),-only $(ONLY)) \
		$(if $(FENCEPOST),-fencepost $(FENCEPOST)) $(if $(PGBOUNCER),-pgbouncer $(PGBOUNCER)) $(BENCHFLAGS)

.PHONY: bench-pools
bench-pools: ## those scenes of bench-overload whose clients are real drivers' pools (FENCEPOST=path); under three minutes
	$(MAKE) bench-overload ONLY=$(or $(ONLY),$(POOL_SCENES))

.PHONY: bench-tenants
bench-tenants: ## 4, 50 and 500 pools under one limit, beside PgBouncer; a missed aim fails (ONLY=scenes; FENCEPOST=path); three minutes
	$(call servers,18)
	$(GO) run ./soak/bench/tenants $(if $(ONLY),-only $(ONLY)) \
		$(if $(FENCEPOST),-fencepost $(FENCEPOST)) $(if $(PGBOUNCER),-pgbouncer $(PGBOUNCER)) $(BENCHFLAGS)

.PHONY: bench-catalog
bench-catalog: ## what the catalog costs on large schemas, beside PgBouncer; a missed aim fails (SCALE=1: full size, not a tenth; ONLY=scenarios)
	$(call servers,18)
	$(GO) run ./soak/bench/catalog $(if $(SCALE),-scale $(SCALE)) $(if $(ONLY),-only $(ONLY)) \
		$(if $(FENCEPOST),-fencepost $(FENCEPOST)) $(if $(PGBOUNCER),-pgbouncer $(PGBOUNCER)) $(BENCHFLAGS)

.PHONY: bench-servers
bench-servers: ## what members and many databases cost the servers, beside the last release; a missed aim fails (ONLY=scenes); an hour
	$(call servers,18)
	@scripts/install.sh git
	$(BUILD_ENV) $(GO) run ./soak/bench/servers $(if $(ONLY),-only '$(ONLY)') $(if $(FENCEPOST),-fencepost $(FENCEPOST)) $(BENCHFLAGS)
