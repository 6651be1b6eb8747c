#!/bin/bash
# Runs the blocks of the users' pages, each page with servers of its own. CONTRIBUTING.md has the kinds of blocks. Run it by make.
set -euo pipefail
if [ $# = 0 ]; then
	scripts/install.sh python3-venv
	for page in $(grep -lE '^```(sh|psql|sql|toml|ini)$' README.md docs/*.md | grep -v install.md); do "$0" "$page"; done
	echo "== passed. make test-package runs install.md. Blocks of commands that were not run here:"
	grep -c '^```bash$' docs/*.md | grep -v ':0$'
	exit
fi
. scripts/lab.sh
echo "== $1"
repo=$lab/repo page=$lab/repo/$1 PATH=$lab/repo/bin:$PATH
mkdir $repo && mount --bind . $repo
mount -t tmpfs tmp /tmp # the default place of the Unix socket
mkdir $lab/work && cd $lab/work
exec 3>&2 &>$lab/output
trap '[ $? = 0 ] || tail -30 $lab/output >&3' EXIT
openssl req -x509 -newkey ed25519 -nodes -subj /CN=test -keyout ../any.key -out ../any.crt
python3 "$repo/scripts/check-settings.py" "$page" $lab
grep -qE '^```(sh|psql|sql)$' "$page" || exit 0

servers
printf '[databases]\napp = host=10.0.0.1\n[pgbouncer]\nauth_type = trust\n' >pgbouncer.ini
if ! grep -qE 'fencepost (serve|pgbouncer)' <(blocks "$page"); then # the page takes a running process for granted
	fencepost init ../running.toml --hosts 10.0.0.1,10.0.0.2,10.0.0.3 --user app --password env:APP_PASSWORD --admin-password env:OPS_PASSWORD
	fencepost serve ../running.toml 2>../log &
	export PGHOST=127.0.0.1 PGPORT=6432 PGUSER=app PGPASSWORD=$APP_PASSWORD
	eventually psql -Xc 'SELECT 1'
	blocks "$page" sql | psql -Xv ON_ERROR_STOP=1
	blocks "$page" psql | PGPASSWORD=$OPS_PASSWORD psql -Xv ON_ERROR_STOP=1 -U ops fencepost
fi
psql() { command psql -Xv ON_ERROR_STOP=1 "$@"; }
export -f psql
timeout 120 bash -exo pipefail -c "$(blocks "$page")" </dev/null
[ -z "${VERBOSE:-}" ] || cat $lab/output >&3
