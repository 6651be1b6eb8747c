#!/bin/bash
# Replaces systemctl for the pages that test-docs.sh runs, because the lab has no systemd. Each service runs as its own user,
# but without the unit's sandbox. test-package.sh tests the real unit.
set -euo pipefail
service=${*: -1}
action=${*:1:$#-1}
pidfile=/run/lab-$service.pid

case $service in
fencepost)
	user=fencepost
	program=(fencepost serve)
	sockets=/run/fencepost
	;;
pgbouncer)
	user=postgres
	program=(pgbouncer /etc/pgbouncer/pgbouncer.ini)
	sockets=/run/postgresql
	;;
*)
	echo "the lab has no service $service" >&2
	exit 1
	;;
esac

is_running() { kill -0 "$(cat "$pidfile")" 2>/dev/null; }

start() {
	setpriv --reuid $user --regid $user --clear-groups "${program[@]}" &>"/var/log/$service" &
	echo $! >"$pidfile"
	until compgen -G "$sockets/.s.PGSQL.*" >/dev/null; do
		if ! is_running; then
			cat "/var/log/$service" >&2
			exit 1
		fi
		sleep 0.1
	done
}

stop() {
	kill "$(cat "$pidfile")"
	while is_running; do sleep 0.1; done
}

case $action in
start | "enable --now") start ;;
stop | "disable --now") stop ;;
*)
	echo "the lab's systemctl has no action $action" >&2
	exit 1
	;;
esac
