#!/bin/bash
# Builds out/release, and out/image for packaging/Containerfile. Variables: VERSION, ARCHES, MAINTAINER.
set -euo pipefail
cd "$(dirname "$0")/.."
PATH=$(scripts/tools.sh nfpm cyclonedx-gomod)
umask 022
: "${VERSION:=$(sed -n 's/^var version = "\(.*\)"/\1/p' cmd/fencepost/main.go)}" "${ARCHES:=amd64 arm64}" "${MAINTAINER:=The Fencepost authors}"
: "${SOURCE_DATE_EPOCH:=$(git log -1 --format=%ct 2>/dev/null || date +%s)}"
export VERSION MAINTAINER SOURCE_DATE_EPOCH ARCH CGO_ENABLED=0
to=out/release stage=out/stage
archive() { tar --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 -czf "$@"; }
rm -rf $to out/{image,chart}
mkdir -p $to out/image/writable/{tmp,var/lib/fencepost}

echo "== man pages, completions, guides, licenses"
scripts/stage.sh
cp -R $stage/{LICENSES,docs} out/image

for ARCH in $ARCHES; do
	echo "== linux/$ARCH"
	name=$to/fencepost-$VERSION-linux-$ARCH
	GOOS=linux GOARCH=$ARCH go build -trimpath -ldflags "-s -w -X main.version=$VERSION $(scripts/commit.sh)" -o $stage/fencepost ./cmd/fencepost
	install -D $stage/fencepost "out/image/$ARCH/fencepost"
	ln -s fencepost "out/image/$ARCH/pgbouncer"
	archive "$name.tar.gz" -C out --transform "s/^stage/fencepost-$VERSION/" stage
	cyclonedx-gomod bin -json -std -noserial -version "v$VERSION" -output "$name.cdx.json" $stage/fencepost
	for kind in deb rpm; do nfpm package -f packaging/linux/nfpm.yaml -p $kind -t $to; done
done

cp -r packaging/helm out/chart
sed -Ei "s/^(version|appVersion): .*/\1: $VERSION/" out/chart/fencepost/Chart.yaml
archive "$to/fencepost-chart-$VERSION.tgz" -C out/chart fencepost
cp packaging/kubernetes/fencepost.yaml $to/fencepost-kubernetes.yaml
(cd $to && sha256sum fencepost* | tee SHA256SUMS)
