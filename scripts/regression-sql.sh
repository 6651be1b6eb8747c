#!/bin/bash
# Fills a new folder with the SQL files of PostgreSQL's regression suite, from Debian's source package.
# The machine's own lists of packages are left alone.
set -euo pipefail
to=$(realpath -m "$1")
. /etc/os-release
mirror=$(apt-get indextargets --format '$(REPO_URI) $(CODENAME)' | awk -v release="${VERSION_CODENAME:-none}" '$2 == release && !found++ { print $1 }') || true
if [ "$ID" != debian ] || [ -z "$mirror" ]; then
	echo "== this needs Debian, after apt-get update. Elsewhere set REGRESSION_SQL to src/test/regress/sql of PostgreSQL's source." >&2
	exit 1
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
chmod 755 "$work"
cd "$work"
mkdir -p lists/partial cache none
echo "deb-src [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $VERSION_CODENAME main" >sources.list
package=$(apt-cache depends postgresql | grep -oE 'postgresql-[0-9]+' | sed -n 1p)
options=(-qq -o "Dir::State::lists=$work/lists" -o "Dir::Cache=$work/cache" -o "Dir::Etc::sourcelist=$work/sources.list" -o "Dir::Etc::sourceparts=$work/none")
apt-get "${options[@]}" update
apt-get "${options[@]}" source --download-only --tar-only "$package"
tar -xf ./*.orig.tar.bz2 --wildcards --strip-components=4 '*/src/test/regress/sql'
mkdir -p "$(dirname "$to")"
mv sql "$to"
