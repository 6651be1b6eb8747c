# Fills the folder TO with the program PATH of the package NAME from a suite of Debian's, its dynamic loader and the shared
# libraries it loads, all at once or not at all. The machine's packages are left alone: apt has folders of its own.
# NAME PATH VERSION SUITE TO; VERSION is the argument that has the program print its version and end.
set -euo pipefail
name=$1 path=$2 version=$3 suite=$4 to=$5
. /etc/os-release
mirror=$(apt-get indextargets --format '$(REPO_URI) $(CODENAME) $(COMPONENT)' 'Created-By: Packages' |
	awk -v release="${VERSION_CODENAME:-none}" '$2 == release && $3 == "main" && !found { found = 1; print $1 }')
[ "$ID" = debian ] && [ -n "$mirror" ] || { echo "this is no Debian machine with its own release among apt's sources" >&2; exit 1; }

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir -p state/lists/partial cache/archives/partial none debs root flat
: >status
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main" >sources.list
cat >apt.conf <<END
Dir::State "$work/state";
Dir::State::status "$work/status";
Dir::Cache "$work/cache";
Dir::Etc::sourcelist "$work/sources.list";
Dir::Etc::sourceparts "$work/none";
Dir::Etc::preferences "$work/no-preferences";
Dir::Etc::preferencesparts "$work/none";
APT::Install-Recommends "false";
APT::Sandbox::User "root";
Acquire::Languages "none";
#clear APT::Update::Post-Invoke;
#clear APT::Update::Post-Invoke-Success;
END
export APT_CONFIG=$work/apt.conf LC_ALL=C
apt-get update -q
# Of what apt would install: the program and the shared libraries.
packages=$(apt-get install --simulate "$name" | awk -v name="$name" '$1 == "Inst" && ($2 == name || $2 ~ /^(lib|zlib)/ && $2 !~ /perl/) { print $2 }')
(cd debs && apt-get download $packages)
for deb in debs/*.deb; do dpkg-deb --extract "$deb" root; done

[ ! -d root/lib ] || [ -L root/lib ] || cp -a root/lib root/usr/ # before Debian 13 some libraries are outside of /usr
loader=$(echo "$work"/root/usr/lib/*/ld-linux*.so.*)
cp "$loader" flat/ld.so
cp "root/$path" "flat/$name"
# "	libssl.so.3 => /path/libssl.so.3 (0x…)"; the loader itself is listed by its path
"$loader" --library-path "$(dirname "$loader")" --list "root/$path" |
	awk -v root="$work/root" '$1 !~ "/" && $2 == "=>" && index($3, root) == 1 { print $1, $3 }' |
	while read -r lib from; do cp -L "$from" "flat/$lib"; done
chmod 755 flat/*
flat/ld.so --library-path flat "flat/$name" "$version"
echo "$suite" >flat/suite
rm -rf "$to"
mkdir -p "$(dirname "$to")"
cp -r flat "$to"
