# Controls the PostgreSQL server of a pod: sh server.sh FUNCTION [PRIMARY'S ADDRESS]
set -eu
export PGDATA=/data/pg
log=/data/log

# This is the container's process. It outlives the server, so that Kubernetes does not start a server that was stopped on purpose.
run() {
	touch $log
	tail -n 0 -F $log &
	trap 'stop; exit 0' TERM
	if [ -e $PGDATA ]; then
		start
	fi
	sleep 86400 &
	wait $!
}

start() {
	chmod 700 $PGDATA # The pod's fsGroup has opened it to the group.
	pg_ctl start --silent --log $log
}

stop() {
	if [ -e $PGDATA/postmaster.pid ]; then
		pg_ctl stop --silent --mode fast
	fi
}

erase() {
	stop
	rm -rf $PGDATA
}

# The superuser needs no password, because nothing outside the node can reach the pods.
create() {
	erase
	initdb --no-sync --no-instructions --encoding UTF8 --locale C --auth trust >/dev/null
	cat >>$PGDATA/postgresql.conf <<END
listen_addresses = '*'
unix_socket_directories = '/tmp'
fsync = off
shared_buffers = 16MB
wal_keep_size = 128MB
wal_retrieve_retry_interval = 500ms
END
	cat >$PGDATA/pg_hba.conf <<END
host all,replication postgres all trust
host all all all scram-sha-256
END
	start
}

copy() {
	erase
	pg_basebackup --no-sync --checkpoint fast --host "$1" --pgdata $PGDATA
	follow "$1"
}

# This starts a stopped server as a standby.
follow() {
	touch $PGDATA/standby.signal
	echo "primary_conninfo = 'host=$1'" >>$PGDATA/postgresql.auto.conf
	start
}

"$@"
