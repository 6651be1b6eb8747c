#!/bin/bash
# Boots a bare Debian 12 with systemd; installs, upgrades under load and purges the package of out/release there. Run it by make.
set -euo pipefail
bare=${FENCEPOST_TOOLS:-${XDG_CACHE_HOME:-$HOME/.cache}/fencepost/tools}/bookworm
scripts/install.sh debootstrap systemd-container
if [ ! -d "$bare" ]; then
	rm -rf "$bare.new" && mkdir -p "$bare.new"
	debootstrap --variant=minbase --include=systemd,dbus bookworm "$bare.new" ${DEBIAN_MIRROR:+"$DEBIAN_MIRROR"} | tail -1
	mv "$bare.new" "$bare"
fi
PATH=$(scripts/tools.sh nfpm)
. scripts/lab.sh
root=$lab/root
inside() { nsenter -a -t "$(pgrep -xo systemd)" "$@"; }
main() { inside systemctl show --value -p MainPID fencepost; }
files() { (cd $root && find etc usr var/lib -path var/lib/dpkg -prune -o ! -name '*-' -print | sort && cat etc/passwd etc/group); }
query() { [ "$(psql -XAtc 'SELECT pg_is_in_recovery()')" = f ]; }
is() { [ "$(inside systemctl show --value -p "$1" fencepost)" = "$2" ]; }
is_main() { is MainPID "$1" && is ActiveState active && is NRestarts 0 || fail "process $1 has not stayed the active service"; }
is_replaced() { ! is MainPID "$1" && is ActiveState active; }
has_open_transaction() { psql -h 10.0.0.1 -p 5432 -Xc "SELECT 1 / count(*) FROM pg_stat_activity WHERE state = 'idle in transaction' AND query ~ 'stays'"; }
# upgrade_and_end_the_old follows docs/install.md, while a client keeps the old process from ending by itself.
upgrade_and_end_the_old() {
	local old new client
	old=$(main)
	exec {client}> >(psql -Xq &>/dev/null)
	echo 'BEGIN; SELECT 1 AS stays;' >&$client
	eventually has_open_transaction
	inside dpkg -i next.deb >/dev/null
	new=$(main)
	[ "$new" != "$old" ] || fail "the old process is still the main one"
	inside bash -c "kill -TERM $old"
	echo 'COMMIT;' >&$client
	eventually inside test ! -e "/proc/$old"
	exec {client}>&-
	is_main "$new"
	query
}
watchdog=8 # seconds
export PGHOST=127.0.0.1 PGPORT=6432 PGUSER=app PGPASSWORD=$APP_PASSWORD
trap '[ $? = 0 ] || { tail $lab/{boot,*.load}; inside journalctl -u fencepost | grep -v "\"client " | tail -30; }' EXIT

step boot
servers
cp -a "$bare" $root
ARCH=$(dpkg --print-architecture)
cp out/release/*_"$ARCH".deb $root/
cp "out/image/$ARCH/fencepost" out/stage/
ARCH=$ARCH VERSION=999.0.0 MAINTAINER=test nfpm package -f packaging/linux/nfpm.yaml -t $root/next.deb >/dev/null
mount -t tmpfs run /run
systemd-nspawn -bD $root --register=no --keep-unit --console=pipe </dev/null &>$lab/boot &
eventually inside systemctl is-active multi-user.target
files >$lab/before

step "install, by the commands of docs/install.md"
began=$SECONDS
inside bash -ec "$(blocks docs/install.md)"
query
step "a query was answered $((SECONDS - began)) s after dpkg began"
[ $((SECONDS - began)) -lt 60 ]
said=$(inside systemd-analyze verify --man=no fencepost.service 2>&1) && [ -z "$said" ] || fail "$said"
inside systemd-analyze security --threshold=20 fencepost | tail -1
eventually test -s $root/var/lib/fencepost/main.state

step "upgrade under load: with broken settings, then with good ones"
pgbench -iq 2>/dev/null
load() { exec pgbench -nN -c 4 -j 4 -R 100 -T 600 "${@:2}" &>"$lab/$1.load"; }
load staying -M prepared & staying=$!
load reconnecting -C & reconnecting=$!
eventually psql -Xc 'SELECT 1 / (count(*) / 100) FROM pgbench_history'
old=$(main)
settings=$root/etc/fencepost/fencepost.toml
cp $settings $lab/good
for wrong in '$a wrong = 1' s/127.0.0.1:6433/10.0.0.1:5432/ s/6432/7432/; do # an unknown key, an address in use, another port
	sed "$wrong" $lab/good >$settings
	inside dpkg -i next.deb &>/dev/null
	[ "$(main)" = "$old" ] || fail "the old process has ended: $wrong"
done
cat $lab/good >$settings
inside dpkg -i next.deb
[ "$(main)" != "$old" ] || fail "the old process is still the main one"
written=$(psql -XAtc 'SELECT count(*) FROM pgbench_history')
eventually psql -Xc "SELECT 1 / ((count(*) - $written) / 500) FROM pgbench_history"
kill -ALRM $staying $reconnecting || fail "the load ended before the upgrade" # pgbench takes this signal for the end of its time
wait $staying
wait $reconnecting
grep -H 'actually processed' $lab/*.load
[ "$(cat $lab/*.load | grep -c 'failed transactions: 0 ')" = 2 ]
eventually inside test ! -e "/proc/$old"

step "with a watchdog, SIGTERM to the old process of an upgrade leaves the new one running"
mkdir $root/etc/systemd/system/fencepost.service.d
for access in '' NotifyAccess=all; do # as the package has it, and as an operator's own unit may
	printf '[Service]\nWatchdogSec=%s\n%s\n' $watchdog "$access" >$root/etc/systemd/system/fencepost.service.d/test.conf
	inside systemctl daemon-reload
	inside systemctl restart fencepost
	upgrade_and_end_the_old
	upgrade_and_end_the_old # of a process that was a successor itself
	new=$(main)
	sleep $((watchdog + 2))
	is_main "$new"
done
rm -r $root/etc/systemd/system/fencepost.service.d
inside systemctl daemon-reload
inside systemctl restart fencepost

step "upgrade without clients; a reload keeps the process; systemd replaces one that dies, however often"
inside dpkg -i next.deb >/dev/null
old=$(main)
inside systemctl reload fencepost
query
is_main "$old"
for _ in 1 2 3 4 5 6; do # systemd's default limit is five starts in ten seconds
	inside bash -c "kill -9 $old"
	eventually is_replaced "$old"
	old=$(main)
done
query

step "after an orderly shutdown the service stays down"
inside bash -c "kill -TERM $old"
eventually is ActiveState inactive
inside systemctl start fencepost

step "a stop gets drain_timeout, although systemd's own timeout is shorter"
mkdir $root/etc/systemd/system/fencepost.service.d
printf '[Service]\nTimeoutStopSec=2\n' >$root/etc/systemd/system/fencepost.service.d/test.conf
inside systemctl daemon-reload
psql -Xq -v ON_ERROR_STOP=1 -c 'BEGIN; SELECT 1 AS stays' -c '\! sleep 8' -c COMMIT >/dev/null &
client=$!
eventually has_open_transaction
inside systemctl restart fencepost
wait $client || fail "the stop has interrupted a transaction"
rm -r $root/etc/systemd/system/fencepost.service.d
inside systemctl daemon-reload

step "a member as in docs/first-fleet.md runs in the sandbox, and an upgrade leaves it running"
blocks docs/first-fleet.md | sed -n '/^openssl/,/addext/p; /init prod/,$p' | (cd $root && PATH=$PATH:$root/usr/bin bash -e >/dev/null)
inside bash -ec "$(blocks docs/first-fleet.md bash)"
export PGHOST=10.0.0.9 PGSSLMODE=verify-full PGSSLROOTCERT=$root/server.crt
old=$(main)
inside dpkg -i next.deb >/dev/null
[ "$(main)" = "$old" ]
query

step purge
inside dpkg --purge fencepost
files | diff $lab/before -
! pgrep -x fencepost || fail "a process is left"
inside systemctl poweroff || true # the answer may not get out
wait
step passed
