#!/bin/bash
# Runs each step, also after one has failed: scripts/steps.sh 'make test-long' 'make twins SCRIPTS=200' …
# After each step it prints a line with the result and the time, and adds that line to the file STEP_TIMES.
#
# The folder RESULTS gets the files that tally -failures reads: TARGET.log has a step's output, TARGET.json has the events of its tests,
# and TARGET.failed exists unless it has passed.
set -euo pipefail
cd "$(dirname "$0")/.."

# Prints for how many clock ticks the processors have been unused, have run with a low priority, and have been there at all.
processor_ticks() {
	local user nice system idle iowait irq softirq steal
	read -r _ user nice system idle iowait irq softirq steal _ </proc/stat
	echo $((idle + iowait)) "$nice" $((user + nice + system + idle + iowait + irq + softirq + steal))
}

status=0
for step; do
	echo "== $(date +%T)  $step"
	began=$SECONDS
	read -r unused_before low_before all_before < <(processor_ticks)

	# The mark is set beforehand, so that a step that is killed counts as failed.
	read -r _ target _ <<<"$step"
	files=$RESULTS/$target
	touch "$files.log" "$files.failed"
	if RECORD=$files.json bash -c "$step" 2>&1 | tee "$files.log"; then
		result=ok
		rm "$files.failed"
	else
		result=FAIL
		status=1
	fi

	read -r unused low all < <(processor_ticks)
	ticks=$((all > all_before ? all - all_before : 1))
	printf '== %-4s %5d s  (CPU: %3d %% unused, %3d %% background)  %s\n' $result $((SECONDS - began)) \
		$((100 * (unused - unused_before) / ticks)) $((100 * (low - low_before) / ticks)) "$step" | tee -a "$STEP_TIMES"
done
exit $status
