#!/bin/bash
# Prints the folder with the programs of a Kubernetes node, and first installs them in the user's cache folder if they are missing.
# Its folder conda has those from conda-forge, and its folder debian has unpacked packages of Debian.
set -euo pipefail
cache=${FENCEPOST_TOOLS:-${XDG_CACHE_HOME:-$HOME/.cache}/fencepost/tools}
version=1.34
programs=$cache/kubernetes-$version

from_conda() {
	if ! command -v micromamba >/dev/null; then
		echo "install micromamba, which gets Kubernetes from conda-forge"
		exit 1
	fi
	micromamba create -q -y -p "$1" -c conda-forge kubernetes-{server,node,client}=$version kubernetes-helm etcd coredns
}

# The packages are only unpacked, because installing them would start a containerd for the whole machine.
from_debian() {
	mkdir -p "$1/packages"
	cd "$1/packages"
	apt-get update -qq
	apt-get download -qq -o APT::Sandbox::User=root containerd runc containernetworking-plugins busybox-static catatonit
	for package in *.deb; do
		dpkg-deb --extract "$package" "$1"
		rm "$package"
	done
}

for origin in conda debian; do
	[ -e "$programs/$origin/complete" ] && continue
	echo "== installing the node's programs from $origin in $programs"
	rm -rf "${programs:?}/$origin"
	"from_$origin" "$programs/$origin"
	touch "$programs/$origin/complete"
done >&2
echo "$programs"
