# shellcheck shell=bash
# For the tests of packages and pages, which use fixed ports and paths: the script that reads this goes on in namespaces of its own,
# so its processes and mounts end with it. It needs root. $lab is its folder.
set -euo pipefail
if [ $$ -ne 1 ]; then
	scripts/install.sh postgresql iproute2 openssl curl procps
	exec unshare --net --mount --pid --mount-proc --kill-child bash "$0" "$@"
fi
lab=/var/opt
mount -t tmpfs lab $lab
PATH=$PATH:$(printf '%s\n' /usr/lib/postgresql/*/bin | sort -V | tail -1)
ip link set lo up
for n in 1 2 3 9 10 11; do ip address add 10.0.0.$n/32 dev lo; done
export APP_PASSWORD=app-secret OPS_PASSWORD=ops-secret
unset STATE_DIRECTORY
export XDG_STATE_HOME=$lab/state # A process must not remember the servers of an earlier lab.

step() { printf '== %3ds %s\n' $SECONDS "$*"; }
fail() { echo "FAILED: $*" >&2; exit 1; }
eventually() {
	local end=$((SECONDS + 60))
	until "$@" &>/dev/null; do
		[ $SECONDS -lt $end ] || { "$@" || fail "$*"; }
		sleep 0.2
	done
}
as_postgres() { (cd / && setpriv --reuid postgres --regid postgres --clear-groups "$@"); }

# servers starts the PostgreSQL of the pages: a primary at 10.0.0.1, standbys at 10.0.0.2 and 10.0.0.3, and a user and a database "app".
servers() {
	as_postgres initdb -N -A scram-sha-256 --auth-local trust -U app -D $lab/pg1 >/dev/null --pwfile "$(echo $APP_PASSWORD >$lab/pw && echo $lab/pw)"
	printf 'host %s all all scram-sha-256\n' all replication >>$lab/pg1/pg_hba.conf
	for n in 1 2 3; do
		[ $n = 1 ] || as_postgres pg_basebackup -R -c fast -h @pg1 -p 5432 -U app -D $lab/pg$n
		as_postgres pg_ctl -s -D $lab/pg$n -l $lab/pg$n.log -o "-h 10.0.0.$n -p 5432 -k @pg$n" start
	done
	createdb -h @pg1 -p 5432 -U app app
}

# blocks PAGE [KIND] prints a page's blocks of that kind, by default sh.
blocks() { awk -v kind="${2:-sh}" '/^```/ { on = $0 == "```" kind; next } on' "$1"; }
