#!/bin/bash
# Runs asyncpg's own tests directly and through Fencepost (test/asyncpg). The driver and its source package, which has
# the tests, are fetched once into the user's cache folder. Arguments go to go test.
set -euo pipefail
cd "$(dirname "$0")/.."
version=0.32.0
dir=${XDG_CACHE_HOME:-$HOME/.cache}/fencepost/asyncpg-$version

if [ ! -d "$dir/tests" ]; then
	scripts/install.sh python3-venv
	python3 -m venv --clear "$dir/python"
	pip=("$dir/python/bin/pip" -q --disable-pip-version-check)
	"${pip[@]}" install "asyncpg==$version" distro==1.9.0
	"${pip[@]}" download --no-deps --no-binary asyncpg -d "$dir" "asyncpg==$version"
	# The tests alone: beside them the sources would hide the driver that is built.
	tar -xzf "$dir/asyncpg-$version.tar.gz" -C "$dir" --no-same-owner --strip-components=1 "asyncpg-$version/tests"
fi
FENCEPOST_ASYNCPG=$dir exec "$(scripts/go.sh)" test -count=1 -timeout 40m -v -tags asyncpg ./test/asyncpg "$@"
