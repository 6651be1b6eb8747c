#!/bin/bash
# Fills out/stage with what goes beside the program, for make install and make release: man pages, completions, guides and licenses.
set -euo pipefail
cd "$(dirname "$0")/.."
go=$(scripts/go.sh) stage=out/stage
umask 022
rm -rf $stage
mkdir -p $stage/{man,completions}

CGO_ENABLED=0 "$go" build -trimpath -buildvcs=false -tags manpages -ldflags '-s -w' -o $stage/fencepost ./cmd/fencepost
$stage/fencepost manpages $stage/man
gzip -9n $stage/man/*
for shell in bash fish zsh; do $stage/fencepost completion $shell >$stage/completions/$shell; done
rm $stage/fencepost
cp -R docs CHANGELOG.md docs/fencepost.toml packaging/linux/fencepost.service $stage
{
	echo "fencepost ."
	echo "Go $("$go" env GOROOT)"
	"$go" list -buildvcs=false -deps -f '{{with .Module}}{{if not .Main}}{{.Path}}@{{.Version}} {{.Dir}}{{end}}{{end}}' ./cmd/fencepost | sort -u
} | while read -r module dir; do
	printf '\n==== %s\n\n' "$module"
	find "$dir/" -maxdepth 1 -type f \( -iname 'licen[sc]e*' -o -iname 'copying*' -o -iname 'notice*' \) | sort | while read -r file; do cat "$file"; done
done >$stage/LICENSES
chmod -R u=rwX,go=rX $stage
