# Fills the working directory with the context of the image that holds a pod's namespaces. Its argument is the folder of the programs.
set -euo pipefail
install -D "$1/debian/usr/bin/catatonit" root/pause
cat >Containerfile <<END
FROM scratch
COPY root /
USER 65535
ENTRYPOINT ["/pause", "-P"]
END
