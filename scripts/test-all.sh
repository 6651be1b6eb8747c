#!/bin/bash
# make test-all: runs each target below, also after one has failed. Then it checks that every test of the repository has passed
# in one of them or is listed in test/left-out.txt.
#
# It begins with make test, unless QUICK_RECORD names the RECORD of a make test that has just run after make test-all-tools.
set -euo pipefail
cd "$(dirname "$0")/.."

steps=(test-rest test-timed test-epoll test-drivers test-pam test-proxies test-haproxy race-actors)

# These do not depend on real time. They run beside the steps, whenever a processor has nothing else to do. The first three
# builds fill caches for the steps, in the order in which those need them.
background_builds=(releases-compile build-pam race-compile vet lint build-elsewhere)
background_tests=(test-hasim test-parser)

make test-all-tools test-program
results=$PWD/out/test/all
rm -rf "$results"
mkdir -p "$results"
export RECORD=$results/steps.json STEP_TIMES=$results/steps.times

sessions=()
stop_background() {
	for session in "${sessions[@]}"; do
		kill -- "-$session" 2>/dev/null || true
	done
}
trap stop_background EXIT

# Linux may share the processors among sessions first (autogroups), and each process of PostgreSQL has a session of its own. So a low
# priority takes effect only in a session that has a low priority too. With nice, /proc/stat counts this work separately.
start_in_background() {
	local name=$1
	shift
	RECORD=$results/$name.json STEP_TIMES=$results/$name.times TEST_TIMEOUT=80m setsid nice -n 19 chrt --idle 0 \
		bash -c 'echo 19 >/proc/self/autogroup; exec scripts/steps.sh "$@"' "$name" "$@" &>"$results/$name.log" &
	sessions+=($!)
}

status=0
if [ -n "${QUICK_RECORD:-}" ]; then
	cp "$QUICK_RECORD" "$results/quick.json"
else
	scripts/steps.sh test || status=1
fi

start_in_background builds "${background_builds[@]}"
start_in_background tests "${background_tests[@]}"
scripts/steps.sh "${steps[@]}" || status=1

echo "== $(date +%T)  waiting for the background"
began=$SECONDS
for session in "${sessions[@]}"; do
	wait "$session" || status=1
done
trap - EXIT
printf '== %10d s  waiting for the background\n' $((SECONDS - began)) >>"$STEP_TIMES"
sed '/^ *[0-9]* s  \.\.\. /d' "$results"/*.log # The lines that only show progress are of no use afterwards.

# This run judges times, so nothing runs beside it. Eight members saturate two slow cores.
soak_status=0
scripts/steps.sh "soak-routine SOAKFLAGS='-grow-to 6'" 2>&1 | tee "$results/soak.txt" || soak_status=1

echo '== the slowest packages and tests'
cat "$results"/*.json | out/test/tally -slowest 30

echo '== tests that were left out'
if ! cat "$results"/*.json | out/test/tally -audit test/left-out.txt; then
	echo '== FAIL the check for tests that were left out' >>"$STEP_TIMES"
	status=1
fi

echo '== in the background'
cat "$results"/{builds,tests}.times
echo '== one after another'
cat "$STEP_TIMES"
if [ $soak_status -ne 0 ]; then # A service that keeps only the end of a log must still show why.
	echo '== the end of soak-routine'
	tail -n 12 "$results/soak.txt"
	status=1
fi
[ $status -eq 0 ]
echo '== all passed'
