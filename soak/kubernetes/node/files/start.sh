# Enters the node's cgroups, and boots it in new namespaces. When this process is killed, the kernel ends all of the node's.
# Arguments: the folder of the programs, and then a cgroup of each hierarchy. The working directory is the node's folder.
set -euo pipefail
programs=$1
for cgroup in "${@:2}"; do
	echo $$ >"$cgroup/cgroup.procs"
done
exec unshare --net --mount --pid --ipc --uts --cgroup --kill-child --mount-proc bash boot.sh "$programs"
