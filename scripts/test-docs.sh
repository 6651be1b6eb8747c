#!/bin/bash
# Runs the blocks of the users' pages, each page with servers of its own. CONTRIBUTING.md has the kinds of blocks. Run it by make.
set -euo pipefail
if [ $# = 0 ]; then
	scripts/install.sh python3-venv
	for page in $(grep -lE '^```(sh|psql|sql|toml|ini|output)$' README.md docs/*.md | grep -v install.md); do "$0" "$page"; done
	echo "== passed. make test-package runs install.md. Blocks of commands that were not run here:"
	grep -c '^```bash$' docs/*.md | grep -v ':0$'
	exit
fi
. scripts/lab.sh

# imitate_package gives the lab the user and the directories of the package. The mounts keep them off the real machine.
imitate_package() {
	cp -a /etc $lab/etc
	rm -rf $lab/etc/{fencepost,pgbouncer}
	mount --bind $lab/etc /etc
	for directory in /run /var/lib /var/log; do mount -t tmpfs -o mode=755 lab $directory; done
	sh "$repo/packaging/linux/postinstall"
	install -d -o fencepost /run/fencepost
	install -D "$repo/scripts/lab-systemctl.sh" $lab/bin/systemctl
	install "$repo/bin/fencepost" $lab/bin/
	PATH=$lab/bin:$PATH
}

# remember_passwords answers the prompts that a reader would get from psql, also for the superuser postgres.
remember_passwords() {
	psql -X -h @pg1 -p 5432 -U app -c "CREATE ROLE postgres SUPERUSER LOGIN PASSWORD 'postgres-secret'"
	export PGPASSFILE=$lab/pgpass
	printf '*:*:*:%s\n' "app:$APP_PASSWORD" "ops:$OPS_PASSWORD" postgres:postgres-secret >$PGPASSFILE
	chmod 600 $PGPASSFILE
}

# start_pgbouncer runs the page's ini block, with Debian's paths and permissions. The userlist has no password that a monitor could use.
start_pgbouncer() {
	local verifier
	verifier=$(psql -XAt -h @pg1 -p 5432 -U app -c "SELECT rolpassword FROM pg_authid WHERE rolname = 'app'")
	install -d -o postgres /etc/pgbouncer /run/postgresql /var/{lib,log}/postgresql
	blocks "$page" ini >/etc/pgbouncer/pgbouncer.ini
	printf '"%s" "%s"\n' app "$verifier" ops "$OPS_PASSWORD" >/etc/pgbouncer/userlist.txt
	chown postgres: /etc/pgbouncer/*
	chmod 640 /etc/pgbouncer/*
	if ! command -v pgbouncer; then
		echo "PgBouncer is not installed, so Fencepost runs under its name" >&3
		ln -s fencepost $lab/bin/pgbouncer
	fi
	systemctl start pgbouncer
}

echo "== $1"
repo=$lab/repo page=$lab/repo/$1 PATH=$lab/repo/bin:$PATH
mkdir $repo && mount --bind . $repo
mount -t tmpfs tmp /tmp # the default place of the Unix socket
mkdir $lab/work && cd $lab/work
exec 3>&2 &>$lab/output
# The transcript has only what the page's blocks print. The shell's trace must stay out of it, or a command could pass for its own output.
transcript=$lab/transcript
touch $transcript
trap '[ $? = 0 ] || tail -n 30 $lab/output $transcript >&3' EXIT
marked_blocks() { python3 "$repo/scripts/check-outputs.py" script "$page" "$1"; }
openssl req -x509 -newkey ed25519 -nodes -subj /CN=test -keyout ../any.key -out ../any.crt
python3 "$repo/scripts/check-settings.py" "$page" $lab
grep -qE '^```(sh|psql|sql|output)$' "$page" || exit 0

servers
printf '[databases]\napp = host=10.0.0.1\n[pgbouncer]\nauth_type = trust\n' >pgbouncer.ini
if grep -q '^systemctl' <(blocks "$page"); then
	imitate_package
	remember_passwords
	if grep -q '^systemctl.* pgbouncer' "$page"; then start_pgbouncer; fi
elif ! grep -qE 'fencepost (serve|pgbouncer)' <(blocks "$page"); then # the page takes a running process for granted
	fencepost init ../running.toml --hosts 10.0.0.1,10.0.0.2,10.0.0.3 --user app --password env:APP_PASSWORD --admin-password env:OPS_PASSWORD
	fencepost serve ../running.toml 2>../log &
	export PGHOST=127.0.0.1 PGPORT=6432 PGUSER=app PGPASSWORD=$APP_PASSWORD
	eventually psql -Xc 'SELECT 1'
	marked_blocks sql | psql -Xv ON_ERROR_STOP=1 &>>$transcript
	marked_blocks psql | PGPASSWORD=$OPS_PASSWORD psql -Xv ON_ERROR_STOP=1 -U ops fencepost &>>$transcript
fi
psql() { command psql -Xv ON_ERROR_STOP=1 "$@"; }
pg_ctl() { as_postgres pg_ctl "$@"; }
export -f psql pg_ctl as_postgres
export PRIMARY_DATA=$lab/pg1 STANDBY_DATA=$lab/pg2
commands=$(marked_blocks sh)
timeout 120 bash -eo pipefail -c "BASH_XTRACEFD=4; set -x; $commands" </dev/null 4>&1 &>>$transcript
if grep -s 'login refused' fencepost.log; then fail "a command of the page leaves a refused login in the reader's log"; fi
[ -z "${VERBOSE:-}" ] || cat $lab/output $transcript >&3
trap - EXIT
python3 "$repo/scripts/check-outputs.py" compare "$page" $transcript 2>&3
