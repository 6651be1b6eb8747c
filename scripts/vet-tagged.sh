#!/bin/bash
# Compiles and vets the files that a build tag keeps out of other builds. It finds the tags itself, and vets each alone, as
# the targets of make use them.
set -euo pipefail
cd "$(dirname "$0")/.."
go=$(scripts/go.sh)
export CGO_ENABLED=1

# What the toolchain sets by itself. make build-elsewhere compiles the other systems' files.
known=$("$go" tool dist list | tr / '\n'; printf '%s\n' unix cgo gc ignore race)
constraints=$(grep -r --include='*.go' --exclude-dir={out,bin,testdata} '^//go:build ' .)
status=0
for tag in $(cut -d' ' -f2- <<<"$constraints" | grep -oE '[a-z0-9_.]+' | grep -vxFf <(echo "$known") | grep -v '^go1\.' | sort -u); do
	mapfile -t packages < <(grep -E "//go:build .*\b$tag\b" <<<"$constraints" | cut -d: -f1 | xargs -n1 dirname | sort -u)
	echo "== $tag: ${packages[*]}"
	"$go" vet -tags "$tag" "${packages[@]}" || status=1
done
exit $status
