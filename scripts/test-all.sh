#!/bin/bash
# make test-all: runs the steps of CI and those that it leaves out, also after one has failed. Then it checks that every test of
# the repository has passed in one of them or is listed in test/left-out.txt.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/checks.sh

background_tests+=(test-parser)
begin_checks
run_steps 'make test'
run_untimed_steps
run_steps 'make build-elsewhere' 'make test-soaks'

# These judge times, so nothing runs beside them. Eight members in the soak would saturate two slow cores.
run_steps 'make test-timed' 'make race-timed' "make soak-routine SOAKFLAGS='-grow-to 6'"

run_steps 'make audit'
end_checks
