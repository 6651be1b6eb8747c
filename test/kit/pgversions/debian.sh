# Fills the folder TO with a major version of PostgreSQL from Debian's newest suites, with its shared libraries and their dynamic loader.
# The machine's packages are left alone, because apt has folders of its own. The programs work once TO has been renamed to PREFIX.
# VERSION TO PREFIX
set -euo pipefail
version=$1 to=$2 prefix=$3
. /etc/os-release
mirror=$(apt-get indextargets --format '$(REPO_URI) $(CODENAME) $(COMPONENT)' 'Created-By: Packages' |
	awk -v release="${VERSION_CODENAME:-none}" '$2 == release && $3 == "main" && !found { found = 1; print $1 }')
[ -n "$mirror" ] || { echo "apt knows no mirror of this machine's Debian release; run apt-get update" >&2; exit 1; }

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir -p state/lists/partial cache/archives/partial none debs
: >status
# A new version begins in experimental and moves to unstable. The pin lets apt take it from either, and all else from unstable.
for suite in unstable experimental; do
	echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg target=Packages] $mirror $suite main"
done >sources.list
printf 'Package: src:postgresql-%s\nPin: version *\nPin-Priority: 500\n' "$version" >preferences
cat >apt.conf <<END
Dir::State "$work/state";
Dir::State::status "$work/status";
Dir::Cache "$work/cache";
Dir::Cache::pkgcache "pkgcache.bin";
Dir::Etc::sourcelist "$work/sources.list";
Dir::Etc::sourceparts "$work/none";
Dir::Etc::preferences "$work/preferences";
Dir::Etc::preferencesparts "$work/none";
APT::Install-Recommends "false";
APT::Sandbox::User "root";
Acquire::Retries "3";
Acquire::GzipIndexes "false";
#clear APT::Update::Post-Invoke;
#clear APT::Update::Post-Invoke-Success;
END
export LC_ALL=C
# These settings must come after the machine's. Those of a container image make each call parse the lists of packages again.
own_apt() { apt-get --config-file "$work/apt.conf" "$@"; }
own_apt update -q --error-on=any
# Of what apt would install, only the server, its client programs and the shared libraries are needed.
packages=$(own_apt install --simulate "postgresql-$version" |
	awk -v own="^postgresql-(client-)?$version\$" '$1 == "Inst" && ($2 ~ own || $2 ~ /^(lib|zlib)/ && $2 !~ /perl|^libc-/) { print $2 }')
(cd debs && own_apt download $packages)
for deb in debs/*.deb; do dpkg-deb --extract "$deb" "$to"; done

# The programs need a newer C library than the machine's. Unlike a RUNPATH, an RPATH also holds for the modules that the server loads.
cd "$to"
loader=$(echo usr/lib/*/ld-linux*.so.*)
bin=usr/lib/postgresql/$version/bin
for program in "$bin"/*; do
	if [ "$(head -c 4 "$program")" = $'\177ELF' ]; then
		patchelf --set-interpreter "$prefix/$loader" "$program"
		patchelf --force-rpath --set-rpath "$prefix/$(dirname "$loader")" "$program"
	fi
done
ln -s "$bin" bin
"$loader" --library-path "$(dirname "$loader")" bin/postgres --version
