#!/bin/bash
# make test-all: runs each target below, also after one has failed. Then it checks that every test of the repository has passed
# in one of them or is listed in test/left-out.txt.
set -euo pipefail
cd "$(dirname "$0")/.."

steps=(
	test-long
	test-timed
	test-epoll
	test-drivers
	test-pam
	test-proxies
	test-haproxy
	test-parser
	'twins STANDBY=true SCRIPTS=200' # From 200 scripts on, the twins check the standby's share of the reads.
	race-actors
)
# These only compute. They run beside the steps, whenever a processor has nothing else to do.
idle_steps=(race-compile vet lint build-elsewhere)

make postgresql ALL_VERSIONS=1
scripts/install.sh git iproute2 iptables gcc pam # The idle steps must not run apt-get beside another step.
record=$PWD/out/test/record.json
rm -f "$record"

# Linux may share the processors among sessions first (autogroups), and each process of PostgreSQL has a session of its own. So a low
# priority takes effect only in a session that has a low priority too.
idle_log=out/test/idle.log
setsid chrt --idle 0 bash -c 'echo 19 >/proc/self/autogroup; exec make --keep-going "$@"' idle "${idle_steps[@]}" &>"$idle_log" &
idle_session=$!
trap 'kill -- -$idle_session' EXIT

failed=()
for step in "${steps[@]}"; do
	printf '== %4d s  make %s\n' $SECONDS "$step"
	# shellcheck disable=SC2086 # A step may have arguments.
	make $step RECORD="$record" || failed+=("make $step")
done
printf '== %4d s  make %s\n' $SECONDS "${idle_steps[*]}"
wait $idle_session || failed+=("make ${idle_steps[*]}")
trap - EXIT
cat "$idle_log"

# This run judges times, so nothing runs beside it. Eight members saturate two slow cores.
printf '== %4d s  make soak-routine\n' $SECONDS
make soak-routine SOAKFLAGS='-grow-to 6' || failed+=('make soak-routine')

printf '== %4d s  tests that were left out\n' $SECONDS
out/test/tally -audit test/left-out.txt <"$record" || failed+=('the check for tests that were left out')

for step in "${failed[@]}"; do
	echo "== failed: $step"
done
[ ${#failed[@]} -eq 0 ]
echo '== all passed'
