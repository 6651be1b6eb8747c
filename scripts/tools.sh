#!/bin/bash
# Prints a PATH that has the named tools, and installs the missing ones in the user's cache folder: PATH=$(scripts/tools.sh nfpm helm)
set -euo pipefail
cd "$(dirname "$0")/.."
cache=${FENCEPOST_TOOLS:-${XDG_CACHE_HOME:-$HOME/.cache}/fencepost/tools}
PATH=$(dirname "$(scripts/go.sh)"):$PATH:$cache/bin:$cache/python/bin

from_go() { GOBIN=$cache/bin go install "$1"; }
from_pypi() {
	scripts/install.sh python3-venv
	[ -x "$cache/python/bin/pip" ] || python3 -m venv "$cache/python"
	"$cache/python/bin/pip" install -q --no-compile --disable-pip-version-check "$@"
}

for tool; do
	command -v "$tool" >/dev/null && continue
	echo "== installing $tool in $cache"
	case $tool in
	nfpm) from_go github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.49.1 ;;
	cyclonedx-gomod) from_go github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0 ;;
	mkdocs) from_pypi mkdocs==1.6.1 mkdocs-material==9.8.4 ;;
	kubernetes-validate) from_pypi kubernetes-validate==1.37.0 ;;
	helm | docker-compose | kube-apiserver)
		command -v micromamba >/dev/null || { echo "install $tool, or micromamba to get it from conda-forge"; exit 1; }
		package=${tool/helm/kubernetes-helm}
		micromamba create -q -y -p "$cache/$tool" -c conda-forge "${package/kube-apiserver/kubernetes-server}"
		mkdir -p "$cache/bin" && ln -sf "$cache/$tool/bin/$tool" "$cache/bin/"
		;;
	esac
done >&2
echo "$PATH"
