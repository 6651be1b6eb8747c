#!/bin/bash
# Clones the last commit, installs it into a folder, looks at the result, and removes it. Run it by make.
set -euo pipefail
cd "$(dirname "$0")/.."
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
fail() { echo "== $*" >&2; exit 1; }
prefix="$dir/a prefix"
git clone -q --depth 1 "file://$PWD" "$dir/clone"
make -C "$dir/clone" install PREFIX="$prefix"

program=$prefix/bin/fencepost
[[ $("$program" --version) == *+$(git rev-parse HEAD | cut -c1-7) ]] || fail "the version lacks the commit"
! ldd "$program" &>/dev/null || fail "the program is not static"
for page in fencepost fencepost-serve fencepost-soak; do gzip -t "$prefix/share/man/man1/$page.1.gz"; done
cited=$(grep -aoE 'docs/[a-z-]+\.(md|toml)' "$program" | sort -u)
for guide in $cited; do [ -s "$prefix/share/doc/fencepost/$guide" ] || fail "the program cites $guide, which is not installed"; done

make -C "$dir/clone" uninstall PREFIX="$prefix"
left=$(find "$prefix" -type f)
[ -z "$left" ] || fail "left behind: $left"
echo "== passed, with $(wc -w <<<"$cited") cited guides"
