#!/bin/bash
# make fuzz: runs each fuzz target in turn, also after one has failed. The arguments are flags of go test.
# ONLY is a regular expression that chooses among lines such as "./internal/wire FuzzScanner".
set -euo pipefail
cd "$(dirname "$0")/.."
go=$(scripts/go.sh)

list_targets() {
	grep -rE --include='*_test.go' --exclude-dir=out '^func Fuzz' . | sed -E 's|/[^/]*\.go:func | |; s|\(.*||' | sort
}

mapfile -t targets < <(list_targets | grep -E "${ONLY:-}")
if [ ${#targets[@]} -eq 0 ]; then
	echo "== no fuzz target matches ONLY=${ONLY:-}. These are the targets:" >&2
	list_targets >&2
	exit 1
fi

failures=()
for target in "${targets[@]}"; do
	read -r package name <<<"$target"
	echo "== $target"
	# By default, Go spends up to a minute on shortening each input that reaches new code, and searches no further meanwhile.
	if ! "$go" test -run '^$' -fuzz "^$name\$" -fuzzminimizetime 1s "$@" "$package"; then
		failures+=("$target")
	fi
done

for target in "${failures[@]}"; do
	echo "== FAIL $target"
done
echo "== ${#failures[@]} of ${#targets[@]} fuzz targets failed"
[ ${#failures[@]} -eq 0 ]
