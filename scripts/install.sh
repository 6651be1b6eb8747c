#!/bin/bash
# Installs the named things if they are missing: scripts/install.sh postgresql psycopg …
# As root (or with sudo that asks nothing) on Debian and its kin it uses apt-get; elsewhere it says what to install and
# fails. Fencepost itself needs none of this: it is for tests, the demo and the benchmarks.
set -euo pipefail

say() { printf '== %s\n' "$*"; }

have_postgresql() { compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null; }
have_gcc() { command -v gcc >/dev/null; }
have_pam() { [ -e /usr/include/security/pam_appl.h ]; }
have_pam-wrapper() { compgen -G '/usr/lib/*/pam_wrapper/pam_matrix.so' >/dev/null; }
have_chromium() { command -v chromium >/dev/null; }
have_java() { command -v javac >/dev/null && command -v mvn >/dev/null; }
have_node() { command -v npm >/dev/null; }
have_managers() { command -v patroni >/dev/null && command -v etcd >/dev/null && [ -x /usr/lib/postgresql/15/bin/repmgr ] && [ -e /usr/lib/postgresql/15/lib/pgautofailover.so ]; }
have_set-user() { [ -e /usr/lib/postgresql/15/lib/set_user.so ]; }
have_git() { command -v git >/dev/null; }
have_psycopg() { /usr/bin/python3 -c 'import psycopg' 2>/dev/null; }
have_django() { /usr/bin/python3 -c 'import django, psycopg2' 2>/dev/null; }
have_php() { php -r 'exit((int) !extension_loaded("pdo_pgsql"));' 2>/dev/null; }
have_odbc() { compgen -G '/usr/lib/*/odbc/psqlodbcw.so' >/dev/null && /usr/bin/python3 -c 'import pyodbc' 2>/dev/null; }
have_partman() { [ -e /usr/share/postgresql/15/extension/pg_partman.control ]; }
have_curl() { command -v curl >/dev/null; }
have_openssl() { command -v openssl >/dev/null; }
have_procps() { command -v pgrep >/dev/null; }
have_debootstrap() { command -v debootstrap >/dev/null; }
have_systemd-container() { command -v systemd-nspawn >/dev/null; }
have_python3-venv() { python3 -c 'import ensurepip' 2>/dev/null; }
have_valgrind() { command -v valgrind >/dev/null; }
have_patchelf() { command -v patchelf >/dev/null; }
have_make() { command -v make >/dev/null; }
have_iproute2() { command -v ip >/dev/null; }
have_iptables() { command -v iptables-restore >/dev/null; }
have_buildah() { command -v buildah >/dev/null; }
have_ca-certificates() { [ -s /etc/ssl/certs/ca-certificates.crt ] || [ -n "${SSL_CERT_FILE:-}" ]; }

packages_of() {
	case $1 in
	postgresql) echo postgresql postgresql-client ;;
	java) echo default-jdk-headless maven ;;
	node) echo npm ;;
	managers) echo patroni python3-etcd python3-consul etcd-server pg-auto-failover-cli postgresql-15-auto-failover postgresql-15-repmgr ;;
	set-user) echo postgresql-15-set-user ;;
	gcc) echo gcc libc6-dev ;;
	pam) echo libpam0g-dev ;;
	pam-wrapper) echo libpam-wrapper ;;
	psycopg) echo python3 python3-psycopg ;;
	django) echo python3-django python3-psycopg2 ;;
	php) echo php-cli php-pgsql ;;
	partman) echo postgresql-15-partman ;;
	odbc) echo odbc-postgresql python3-pyodbc ;;
	*) echo "$1" ;;
	esac
}

missing=() packages=()
for thing in "$@"; do
	if ! "have_$thing"; then
		missing+=("$thing")
		# shellcheck disable=SC2207 # names without blanks
		packages+=($(packages_of "$thing"))
	fi
done
[ ${#missing[@]} -eq 0 ] && exit 0

as_root=()
if [ "$(id -u)" -ne 0 ]; then
	if command -v sudo >/dev/null && sudo -n true 2>/dev/null; then
		as_root=(sudo -n)
	else
		say "missing: ${missing[*]}. As root: apt-get install --no-install-recommends ${packages[*]}" >&2
		exit 1
	fi
fi
if ! command -v apt-get >/dev/null; then
	say "missing: ${missing[*]}. This is not a Debian-like system; install them with its own package manager." >&2
	exit 1
fi

say "installing ${missing[*]} (apt-get)"
log=$(mktemp)
# Debian's package would start a server of its own on port 5432; nobody asked for that.
no_cluster=/etc/postgresql-common/createcluster.d/fencepost-install.conf
clean() {
	rm -f "$log"
	"${as_root[@]}" rm -f "$no_cluster"
}
trap clean EXIT
if [[ " ${missing[*]} " == *" postgresql "* ]]; then
	"${as_root[@]}" mkdir -p "${no_cluster%/*}"
	echo 'create_main_cluster = false' | "${as_root[@]}" tee "$no_cluster" >/dev/null
fi
"${as_root[@]}" apt-get update -qq
"${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq -o DPkg::Lock::Timeout=600 --no-install-recommends "${packages[@]}" >"$log" 2>&1 || {
	status=$?
	tail -n 20 "$log" >&2
	exit $status
}
for thing in "${missing[@]}"; do
	"have_$thing" || { say "$thing is still missing after the installation" >&2; exit 1; }
done
say "installed ${missing[*]}"
