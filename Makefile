# The targets that most people need. The others are in test/targets.mk, soak/targets.mk and packaging/targets.mk.
# Every target installs what it lacks where it can (scripts/install.sh) and says so where it cannot.
# Go is the only thing that must be there: scripts/go.sh finds one or says what to install.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory

# Looked for once, when a target first needs it.
GO = $(eval GO := $$(shell scripts/go.sh))$(if $(GO),$(GO),$(error no Go toolchain))
LINT := github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.16.0
GOVULNCHECK := golang.org/x/vuln/cmd/govulncheck@v1.11.0
PREFIX ?= /usr/local

# With these, install, demo and test share all compiled packages, and so do all clones. The compiler spends a third of its time collecting
# garbage at GOGC=100, and a fifth on information for a debugger. The flags are in the environment, because some tests call go themselves.
BUILD_ENV = CGO_ENABLED=$${CGO_ENABLED:-0} GOGC=$${GOGC:-400} GOFLAGS="$$($(GO) env GOFLAGS) -trimpath -gcflags=all=-dwarf=false"

include test/targets.mk soak/targets.mk packaging/targets.mk

LIST_TARGETS := awk -F ':.*\#\# ' '/^[a-z-]+:.*\#\# / { printf "  make %-18s %s\n", $$1, $$2 }'

.PHONY: help
help:
	@$(LIST_TARGETS) Makefile
	@echo
	@echo "  For more targets, run make help-test, make help-soak or make help-packaging."
	@echo "  You need Go 1.27 or newer. The demo, tests, benchmarks and soak runs also need PostgreSQL."
	@echo "  As root on Debian, each target installs what it lacks."

.PHONY: help-test help-soak help-packaging
help-test help-soak help-packaging:
	@$(LIST_TARGETS) $(@:help-%=%)/targets.mk

.PHONY: build
build: ## bin/fencepost
	$(BUILD_ENV) $(GO) build -ldflags "-w $$(scripts/commit.sh)" -o bin/ ./cmd/...

.PHONY: install
install: ## a static program, man pages, completions and guides below PREFIX (/usr/local; DESTDIR goes before it)
	@echo 'Building Fencepost. The first time takes minutes.'
	@$(BUILD_ENV) scripts/stage.sh
	@$(BUILD_ENV) CGO_ENABLED=0 $(GO) build -buildvcs=false -ldflags "-s -w $$(scripts/commit.sh)" -o out/stage/fencepost ./cmd/fencepost
	@scripts/place.sh install "$(DESTDIR)$(PREFIX)"

.PHONY: uninstall
uninstall: ## what make install has put below PREFIX
	@scripts/place.sh uninstall "$(DESTDIR)$(PREFIX)"

.PHONY: demo
demo: ## a primary, two standbys, three members, a live load, and a failover after 30 s; Ctrl-C ends and cleans up
	@scripts/install.sh ca-certificates postgresql
	@$(BUILD_ENV) $(GO) build -ldflags=-w -v -o bin/ ./cmd/fencepost 2>&1 | scripts/build-progress.sh
	@exec bin/fencepost demo

QUICK_PACKAGES := ./test/e2e/quick ./cluster/... ./actors/... ./cmd/... ./supervisor/... ./internal/... ./test/arch

.PHONY: test
test: test-program ## the product's quick tests, and end-to-end tests of the main features on one PostgreSQL; a few minutes
	@$(call in_turn,-short,$(QUICK_PACKAGES))

.PHONY: test-all
test-all: ## all that CI checks, the timed tests and short soaks, on PostgreSQL 12 to 19 (as root, with micromamba); about an hour
	@scripts/test-all.sh

# Past its limit of files, git stops looking for renames, and moved code would count as new. This adds to the caller's settings for git.
FIND_ALL_RENAMES = n=$${GIT_CONFIG_COUNT:-0}; export GIT_CONFIG_COUNT=$$((n + 1)) GIT_CONFIG_KEY_$$n=diff.renameLimit GIT_CONFIG_VALUE_$$n=0

.PHONY: lint
lint: ## golangci-lint, with gofmt and vet, on what is new since bf8ab11, tests too (built from its module on first use: minutes)
	@$(FIND_ALL_RENAMES); $(BUILD_ENV) $(GO) run $(LINT) run ./...

.PHONY: bench
bench: ## Fencepost beside PgBouncer in one run; a missed aim fails (QUICK=1: under five minutes; ONLY=loads; PGBOUNCER=path; PEERS)
	$(MAKE) bench-cost FENCEPOST= ONLY= SET= UPDATE=
	$(call servers,18)
	$(GO) run ./soak/bench $(if $(QUICK),-quick) -parts "$(PARTS)" $(if $(PGBOUNCER),-pgbouncer $(PGBOUNCER)) $(BENCHFLAGS)

.PHONY: soak
soak: ## failovers of three kinds with init's file, the smallest file, a pgbouncer.ini, and a control that has to fail: under five minutes
	$(call servers)
	$(BUILD_ENV) $(GO) run ./soak/cmd matrix -short -fresh -out out/matrix-short -events switchover,crash,demote-in-place \
		-per-event 1 -arms fencepost,fencepost-smallest,fencepost-ini,control -clients 20 $(SOAKFLAGS)

.PHONY: docs
docs: ## the documentation site in out/site; a broken link is an error
	@PATH=$$(scripts/tools.sh mkdocs); mkdocs build --strict

.PHONY: release
release: ## out/release: packages, archives, chart, SBOMs, checksums (VERSION=1.2.3, ARCHES="amd64 arm64")
	@scripts/release.sh

.PHONY: clean
clean: ## what the targets have left in this folder
	rm -rf bin out
