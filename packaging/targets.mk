# Other builds, and the tests of packages and pages. The Makefile includes this file, and make help-packaging lists it.

.PHONY: build-pam
build-pam: ## bin/fencepost with PAM (cgo: needs gcc and libpam's headers)
	@scripts/install.sh gcc pam
	$(BUILD_ENV) CGO_ENABLED=1 $(GO) build -tags pam -ldflags "-w $$(scripts/commit.sh)" -o bin/ ./cmd/...

# Systems and processors besides Linux on amd64 that the program is built for.
ELSEWHERE := linux/arm64 darwin/amd64 darwin/arm64 freebsd/amd64 freebsd/arm64

# These programs are thrown away, so the compiler need not optimize them. With -trimpath, all clones share the compiled packages.
.PHONY: build-elsewhere
build-elsewhere: ## that the program builds for Linux on arm64, macOS and FreeBSD
	@for to in $(ELSEWHERE); do \
		echo "== $$to"; \
		GOGC=400 CGO_ENABLED=0 GOOS=$${to%/*} GOARCH=$${to#*/} $(GO) build -trimpath -gcflags='all=-N -l -dwarf=false' -o /dev/null ./cmd/fencepost; \
	done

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

.PHONY: test-docs
test-docs: build ## run the commands and check the settings of the site's pages (as root)
	@scripts/test-docs.sh

.PHONY: pictures
pictures: build ## the pictures of a failover, the status page and top in docs/pictures, from a running fleet (as root)
	@scripts/install.sh chromium
	@scripts/pictures.sh
