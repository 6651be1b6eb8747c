# shellcheck shell=bash
# The steps that .ci/run and scripts/test-all.sh share. Both read this file in the repository's folder, with set -euo pipefail.

untimed_steps=(test-rest test-twins test-epoll test-drivers test-pam test-proxies test-haproxy race-actors)

# These do not depend on real time. They run beside the other steps, whenever a processor has nothing else to do. The first three
# builds fill caches for the steps, in the order in which those need them.
background_builds=(releases-compile build-pam race-compile vet lint)
background_tests=(test-hasim)

export RESULTS=$PWD/out/test/all
export STEP_TIMES=$RESULTS/steps.times
status=0
sessions=()

# Runs commands such as 'make test' in turn, and remembers if one has failed.
run_steps() {
	scripts/steps.sh "$@" || status=1
}

# Installs and builds what the steps need, and starts the work in the background. A failure here ends the run, because every later
# step would only repeat it.
begin_checks() {
	make tally
	rm -rf "$RESULTS"
	mkdir -p "$RESULTS"

	# No later step repeats the quick tests, so even they must find every version of PostgreSQL.
	for target in test-all-tools test-program; do
		run_steps "make $target"
		[ $status -eq 0 ] || give_verdict
	done

	trap stop_background EXIT
	start_in_background builds "${background_builds[@]/#/make }"
	start_in_background tests "${background_tests[@]/#/make }"
}

# Linux may share the processors among sessions first (autogroups), and each process of PostgreSQL has a session of its own. So a low
# priority takes effect only in a session that has a low priority too. With nice, /proc/stat counts this work separately.
start_in_background() {
	local name=$1
	shift
	STEP_TIMES=$RESULTS/$name.times TEST_TIMEOUT=80m setsid nice -n 19 chrt --idle 0 \
		bash -c 'echo 19 >/proc/self/autogroup; exec scripts/steps.sh "$@"' "$name" "$@" &>"$RESULTS/$name.out" &
	sessions+=($!)
}

stop_background() {
	for session in "${sessions[@]}"; do
		kill -- "-$session" 2>/dev/null || true
	done
}

# Runs the steps that follow make test and do not judge by the clock. When it returns, the background has ended too.
run_untimed_steps() {
	run_steps "${untimed_steps[@]/#/make }"

	echo "== $(date +%T)  waiting for the background"
	local began=$SECONDS
	for session in "${sessions[@]}"; do
		wait "$session" || status=1
	done
	trap - EXIT
	printf '== %10d s  waiting for the background\n' $((SECONDS - began)) >>"$STEP_TIMES"
	sed '/^ *[0-9]* s  \.\.\. /d' "$RESULTS"/*.out # The lines that only show progress are of no use afterwards.
}

# Shows where the time went, and ends the run.
end_checks() {
	echo '== the slowest packages and tests'
	cat "$RESULTS"/*.json | out/test/tally -slowest 30 || status=1
	echo '== in the background'
	cat "$RESULTS"/{builds,tests}.times || status=1
	echo '== one after another'
	cat "$STEP_TIMES"
	give_verdict
}

# The failures come last, because a service may keep only the end of a log.
give_verdict() {
	out/test/tally -failures "$RESULTS"
	if [ $status -ne 0 ]; then
		echo "== failed after $SECONDS s; the whole output of each step is above, and in out/test/all"
		exit 1
	fi
	echo "== all passed after $SECONDS s"
}
