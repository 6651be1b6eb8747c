#!/bin/bash
# make cover: the statement coverage of the product, merged from its own tests and from the program under the end-to-end tests.
# The arguments are flags of go test. A test that fails does not prevent the report, but the exit code shows it.
set -euo pipefail
cd "$(dirname "$0")/.."
go=$(scripts/go.sh)

product=(./actors/... ./cluster/... ./cmd/... ./internal/... ./supervisor/...)
instrument=(-cover "-coverpkg=$(IFS=, && echo "${product[*]}")")
results=$PWD/out/cover
rm -rf "$results"
mkdir -p "$results"

# Each process leaves its counters here when it exits. Some tests run the program under another account.
counters=$(mktemp -d)
trap 'rm -rf "$counters"' EXIT
chmod 1777 "$counters"
export GOCOVERDIR=$counters FENCEPOST_E2E_PROGRAM=$results/fencepost

echo '== compiling with counters'
"$go" build "${instrument[@]}" -buildvcs=false -ldflags=-w -o "$FENCEPOST_E2E_PROGRAM" ./cmd/fencepost

# Many of these packages depend on real time, so they run one at a time.
status=0
run_tests() { "$go" test -json -p 1 "$@" | out/test/tally || status=1; }

echo "== the product's own tests and the simulated failovers"
# With -cover, go test would give the tests' child processes a GOCOVERDIR of its own.
run_tests "$@" "${instrument[@]}" -exec "env GOCOVERDIR=$counters" "${product[@]}" ./test/hasim -args "-test.gocoverdir=$counters"
echo '== the end-to-end tests and the twins'
# A program on a read-only file system cannot write its counters, and logs that as an error.
run_tests "$@" -skip '^TestURLOnAReadOnlyFileSystem$' ./test/e2e/... ./test/twins

"$go" tool covdata textfmt -i "$counters" -o "$results/profile.txt"
"$go" tool cover -html "$results/profile.txt" -o "$results/index.html"
"$go" tool cover -func "$results/profile.txt" >"$results/functions.txt"
"$go" tool covdata percent -i "$counters" | awk '{ printf "%7s  %s\n", $3, $1 }' | tee "$results/packages.txt"
awk '$1 == "total:" { printf "%7s  of all statements\n", $3 }' "$results/functions.txt" | tee -a "$results/packages.txt"
echo "== out/cover/index.html shows the lines, and out/cover/functions.txt has the figure of each function"
exit $status
