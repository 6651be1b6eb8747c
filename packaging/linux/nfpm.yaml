# scripts/release.sh fills out/stage and sets the variables.
name: fencepost
arch: ${ARCH}
version: ${VERSION}
section: database
maintainer: ${MAINTAINER}
license: Apache-2.0
description: |-
  PostgreSQL pooler that follows the primary through failovers
  Many clients share few server connections. Settings and console
  commands have PgBouncer's names.
contents:
  - {src: out/stage/fencepost, dst: /usr/bin/fencepost}
  - {src: packaging/linux/fencepost.service, dst: /lib/systemd/system/fencepost.service, packager: deb}
  - {src: packaging/linux/fencepost.service, dst: /usr/lib/systemd/system/fencepost.service, packager: rpm}
  - {src: out/stage/man/*, dst: /usr/share/man/man1/}
  - {src: out/stage/completions/bash, dst: /usr/share/bash-completion/completions/fencepost}
  - {src: out/stage/completions/fish, dst: /usr/share/fish/vendor_completions.d/fencepost.fish}
  - {src: out/stage/completions/zsh, dst: /usr/share/zsh/vendor-completions/_fencepost, packager: deb}
  - {src: out/stage/completions/zsh, dst: /usr/share/zsh/site-functions/_fencepost, packager: rpm}
  - {dst: /usr/share/fencepost, type: dir}
  - {src: packaging/monitoring/*, dst: /usr/share/fencepost/}
  - {dst: /usr/share/doc/fencepost, type: dir}
  - {src: docs/fencepost.toml, dst: /usr/share/doc/fencepost/fencepost.toml}
  - {src: out/stage/docs, dst: /usr/share/doc/fencepost/docs, type: tree}
  - {src: out/stage/CHANGELOG.md, dst: /usr/share/doc/fencepost/CHANGELOG.md}
  - {src: out/stage/LICENSES, dst: /usr/share/doc/fencepost/copyright}
scripts:
  postinstall: packaging/linux/postinstall
  preremove: packaging/linux/preremove
  postremove: packaging/linux/postremove
overrides:
  deb: {depends: [passwd]}
  rpm: {depends: [shadow-utils]}
